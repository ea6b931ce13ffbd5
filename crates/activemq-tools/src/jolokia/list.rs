//! Jolokia's `list`: the metadata of MBeans, from which a JMX connector learns the Java type of each value.

use super::request::Options;
use super::{Failure, Session, select};
use crate::attributes::Figure;
use crate::beans::{Bean, Class, Found};
use crate::object_name::{DOMAIN, ObjectName};
use crate::view::View;
use crate::{Backend, operations};
use postroad_api::StoreKind;
use serde_json::{Map, Value, json};

impl<B: Backend> Session<'_, B> {
    /// The path is a domain, the keys of an object name, and a part of its metadata. A pattern keeps the levels that it filters.
    pub(super) async fn list(&mut self, path: &[String], options: Options) -> Result<String, Failure> {
        let part = |at: usize| path.get(at).map_or("*", String::as_str);
        let name = ObjectName::parse(&format!("{}:{}", part(0), part(1))).map_err(Failure::invalid)?;
        let Found { broker, beans, .. } = self.find(&name).await?;
        let inner = path.get(2..).unwrap_or_default();
        if !name.is_pattern() {
            let bean = beans.values().next().ok_or_else(|| Failure::no_bean(&name))?;
            return Ok(select(metadata(bean), inner).to_string());
        }
        let mut members = Vec::new();
        let mut bytes = 0;
        for bean in beans.values() {
            let name = options.show(bean.name(&broker));
            let member = format!("{}:{}", json!(name[DOMAIN.len() + 1..]), select(metadata(bean), inner));
            bytes += member.len();
            self.check_room(bytes)?;
            members.push(member);
        }
        let domain = format!("{{{}}}", members.join(","));
        Ok(if path == [DOMAIN] || members.is_empty() {
            domain
        } else {
            format!(r#"{{"{DOMAIN}":{domain}}}"#)
        })
    }
}

fn metadata(bean: &Bean) -> Value {
    // The type of a figure does not depend on its value.
    let empty = View::default();
    let attribute = |(name, _): (&str, _)| {
        let java_type = java_type(name, &bean.read(&empty, name)?);
        Some((name.to_owned(), json!({ "type": java_type, "rw": false, "desc": name })))
    };
    let attributes: Map<_, _> = bean.class().attributes().into_iter().filter_map(attribute).collect();
    let mut operations = Map::new();
    for overloads in operations::signatures(bean.class()).chunk_by(|a, b| a.name == b.name) {
        let described = match overloads {
            [only] => operation(only),
            all => all.iter().map(operation).collect(),
        };
        operations.insert(overloads[0].name.to_owned(), described);
    }
    let class = match bean.class() {
        Class::Broker => "BrokerView",
        Class::Health => "HealthView",
        Class::Destination(StoreKind::Queue) => "QueueView",
        Class::Destination(_) => "TopicView",
        Class::Subscription(_) => "SubscriptionView",
    };
    json!({ "class": format!("{DOMAIN}.broker.jmx.{class}"), "desc": class, "attr": attributes, "op": operations })
}

fn operation(signature: &operations::Signature) -> Value {
    let argument = |(at, java_type)| json!({ "name": format!("p{at}"), "type": java_type, "desc": "" });
    let arguments: Value = signature.arguments.iter().enumerate().map(argument).collect();
    json!({ "args": arguments, "ret": signature.returns, "desc": signature.name })
}

fn java_type(attribute: &str, figure: &Figure) -> &'static str {
    match figure {
        // Only statistics messages have it as a long.
        Figure::Long(_) if attribute == "DispatchedQueueSize" => "int",
        Figure::Int(_) => "int",
        Figure::Long(_) | Figure::Millis(_) => "long",
        Figure::Mean(_) => "double",
        Figure::Flag(_) => "boolean",
        Figure::Text(_) => "java.lang.String",
        Figure::Beans(_) => "[Ljavax.management.ObjectName;",
    }
}
