//! The addresses of all members of a cluster, for clients that can fail over (MEM-10).

use crate::adapter::Adapter;
use postroad_amqp_codec::{Fields, Value};

impl Adapter {
    /// Names the host and port of each member. Call it before the client opens.
    pub fn offer_members(&mut self, members: Vec<(String, u16)>) {
        self.members = members.into();
    }

    /// A client that came by another name is behind a load balancer, and may not reach the members.
    pub(crate) fn note_host(&mut self, hostname: Option<&str>) {
        let name = hostname.unwrap_or_default();
        if !self.members.iter().any(|(host, _)| host.eq_ignore_ascii_case(name)) {
            self.members = Box::default();
        }
    }

    /// The properties of our `open`. Without a scheme clients keep the one that they came by.
    pub(crate) fn take_members(&mut self) -> Fields {
        let server = |(host, port): (String, u16)| {
            let mut server = Fields::new();
            server.insert("network-host", host.as_str());
            server.insert("hostname", host.as_str());
            server.insert("port", i32::from(port));
            Value::from(server)
        };
        let servers: Vec<Value> = std::mem::take(&mut self.members).into_iter().map(server).collect();
        let mut properties = Fields::new();
        if !servers.is_empty() {
            properties.insert("failover-server-list", servers);
        }
        properties
    }
}
