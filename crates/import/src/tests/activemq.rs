//! Configurations of ActiveMQ.

use super::{checked, entries, fault, options, tables};
use crate::{Fate, Options, activemq};
use postroad_testkit::proves;

const CONNECTOR: &str = "<networkConnectors>
  <networkConnector
    name=\"linkToBrokerB\"
    uri=\"static:(tcp://localhost:61002)\"
    networkTTL=\"3\"
    decreaseNetworkConsumerPriority=\"true\"/>
</networkConnectors>
";

const LINK: &str = "[[link]]
name = \"linkToBrokerB\"
address = [\"amqp://localhost:61002\"]
balance = \"per-broker\"
consumer_ttl = 3
credit_mode = \"store\"
direction = \"out\"
message_ttl = 3";

#[test]
fn blocks_of_connectors_need_no_broker_around_them() {
    let twice = format!("{CONNECTOR}{CONNECTOR}");
    let imported = activemq(&twice, &options()).unwrap();
    assert_eq!(tables(&imported), LINK);
    assert_eq!(entries(&imported, Fate::Missing), Vec::<String>::new());
    let repeated = "line 9: networkConnector 'linkToBrokerB': not needed: duplicate of line 2";
    assert!(entries(&imported, Fate::Needless).contains(&repeated.to_owned()), "{:?}", imported.account);
    let differs = format!("{CONNECTOR}{}", CONNECTOR.replace("\"3\"", "\"4\""));
    let expected =
        "link 'linkToBrokerB' is already defined on line 2 with different settings: rename one of them";
    assert_eq!(fault(activemq(&differs, &options())), (9, expected.to_owned()));
    proves("NET-1401");
    proves("NET-1402");
}

#[test]
fn every_setting_of_a_connector_has_its_counterpart() {
    let text = "<networkConnectors><networkConnector name='n' duplex='true' messageTTL='5' consumerTTL='-1' prefetchSize='7'
        conduitSubscriptions='false' decreaseNetworkConsumerPriority='false' userName='me' password='secret' dynamicOnly='true'
        uri='static:(tcp://a:1,failover:(nio://b:2,tcp://c),ssl://d:4)?initialReconnectDelay=5&amp;useExponentialBackOff=false'>
        <excludedDestinations><queue physicalName='x.&gt;'/><topic physicalName='t.*'/></excludedDestinations>
        <staticallyIncludedDestinations><topic physicalName='&gt;'/></staticallyIncludedDestinations>
        <dynamicallyIncludedDestinations><queue physicalName='a,b'/><tempQueue physicalName='&gt;'/></dynamicallyIncludedDestinations>
        </networkConnector></networkConnectors>";
    let imported = activemq(text, &options()).unwrap();
    let common = "auth = { password_file = \"secrets/me\", user = \"me\" }
backoff = { factor = 1.0, first = 5, max = 30000, max_attempts = 0, min_uptime = 5000 }
consumer_ttl = -1
credit_mode = \"store\"
ENABLEDexclude = [{ kind = \"queue\", match = \"x.>\" }, { kind = \"topic\", match = \"+/$dots/t.*\" }]
hop_priority = false
include = [{ kind = \"queue\", match = \"a\" }, { kind = \"queue\", match = \"b\" }]
message_ttl = 5
prefetch = 7
static = [{ kind = \"topic\", match = \"#\" }]";
    let link = |name: &str, address: &str, enabled: &str| {
        format!("[[link]]\nname = \"{name}\"\naddress = [{address}]\n{}", common.replace("ENABLED", enabled))
    };
    let expected = [
        link("n", "\"amqp://a:1\"", ""),
        link("n.2", "\"amqp://b:2\", \"amqp://c:61616\"", ""),
        link("n.3", "\"amqps://d:4\"", "enabled = false\n"),
    ];
    let written = tables(&imported);
    for (written, expected) in written.split("\n\n").zip(&expected) {
        let plain =
            |text: &str| text.replace("\"5ms\"", "5").replace("\"30s\"", "30000").replace("\"5s\"", "5000");
        assert_eq!(plain(written), *expected);
    }
    assert_eq!(written.split("\n\n").count(), 3);
    assert!(!format!("{imported:?}").contains("secret\""), "passwords of links are not repeated");
    proves("NET-1403");
}

const BROKER: &str = r##"<?xml version="1.0"?>
<beans xmlns="http://www.springframework.org/schema/beans">
  <broker xmlns="http://activemq.apache.org/schema/core" brokerName="${name}" dataDirectory="x" colour="red">
    <destinations>
      <queue physicalName="orders.eu"/>
      <queue physicalName="Consumer.audit.VirtualTopic.orders"/>
      <topic physicalName="news"/>
      <queue physicalName="not a name?"/>
    </destinations>
    <destinationPolicy><policyMap><policyEntries>
      <policyEntry queue="&gt;" prioritizedMessages="false"/>
      <policyEntry queue="orders.&gt;" allConsumersExclusiveByDefault="true">
        <deadLetterStrategy><individualDeadLetterStrategy/></deadLetterStrategy>
      </policyEntry>
    </policyEntries></policyMap></destinationPolicy>
    <systemUsage><systemUsage><memoryUsage><memoryUsage limit="1 gb"/></memoryUsage></systemUsage></systemUsage>
    <plugins>
      <simpleAuthenticationPlugin><users>
        <authenticationUser username="jo" password="secret"/>
      </users></simpleAuthenticationPlugin>
      <ourPlugin><deep x="1"/></ourPlugin>
    </plugins>
    <transportConnectors>
      <transportConnector name="openwire" uri="tcp://0.0.0.0:61616?maximumConnections=50"/>
      <transportConnector name="amqp" uri="amqp://0.0.0.0:5672"/>
      <transportConnector name="stomp" uri="stomp://0.0.0.0:61613"/>
      <transportConnector name="ssl" uri="ssl://0.0.0.0:61617"/>
      <transportConnector name="ws" uri="ws://0.0.0.0:61614"/>
    </transportConnectors>
  </broker>
</beans>
"##;

const CONFIG: &str = r##"[broker]
name = "b1"
dead_letter_queue = "ActiveMQ.DLQ"
reply_routing = "demand"
dead_letter_routing = "demand"
activemq_tools = true

[[listener]]
protocol = "openwire"
address = "0.0.0.0:61616"

[[listener]]
protocol = "amqp"
address = "0.0.0.0:5672"
dialect = "activemq"

[[listener]]
protocol = "stomp"
address = "0.0.0.0:61613"
dialect = "activemq"

[[listener]]
protocol = "openwire"
address = "0.0.0.0:61617"
tls = true

[[listener]]
protocol = "http"
address = "0.0.0.0:61614"
websocket_only = true
dialect = "activemq"

[[listener]]
protocol = "http"
address = "127.0.0.1:8161"

[tls]
certificate = "tls/broker.pem"
key = "tls/broker.key"

[[user]]
name = "jo"
groups = []
password = "secret"

[limits]
memory = "1GiB"

[auto_create]
enabled = true
delete_after = "0s"

[defaults.queue]
discard_non_persistent = true
expiry_queue = "ActiveMQ.DLQ"
max_delivery_attempts = -1
max_priority = 0
order_timeout = "10s"

[defaults.channel]
retention = "interest"

[[policy]]
queue = "orders.>"
dead_letter_queue = "ActiveMQ.DLQ.Queue.{name}"
exclusive = true
expiry_queue = "ActiveMQ.DLQ.Queue.{name}"

[[policy]]
topic = "#"
discard_non_persistent = true
expiry_queue = "ActiveMQ.DLQ"
max_delivery_attempts = -1

[[virtual_topic]]
topic = "VirtualTopic.>"
prefix = "Consumer.*."
needs_topic_permission = false

[[queue]]
name = "orders.eu"

[[queue]]
name = "Consumer.audit.VirtualTopic.orders"

[[authority]]
name = "imported-1"
allow = ["send", "receive", "browse", "manage", "view"]
queue = ">"
who = "anyone"

[[authority]]
name = "imported-2"
allow = ["send", "receive", "browse", "manage", "view"]
topic = "SYSTEM.BASE.TOPIC"
who = "anyone""##;

#[test]
fn a_broker_is_imported_with_everything_in_it() {
    let properties = [("name".to_owned(), "b1".to_owned())].into();
    let imported = activemq(BROKER, &Options { properties, ..options() }).unwrap();
    assert_eq!(tables(&imported), CONFIG);
    let missing = [
        "line 3: broker '${name}' colour=\"red\": no counterpart: not recognised by the importer",
        "line 8: queue 'not a name?': no counterpart: 'not a name?' is not a valid name: the character ' ' is not allowed in this kind of name",
        "line 21: ourPlugin: no counterpart: not recognised by the importer",
        "line 24: transportConnector 'openwire': no counterpart: option maximumConnections: [limits] max_connections was not set: it applies to all listeners, but not every connector has this option",
    ];
    assert_eq!(entries(&imported, Fate::Missing), missing);
}

#[test]
fn an_unknown_placeholder_is_no_value() {
    let imported = activemq(BROKER, &options()).unwrap();
    checked(&imported);
    assert!(!imported.config.contains("name = \"$"));
    let missing = entries(&imported, Fate::Missing);
    let expected = "line 3: broker '${name}' brokerName=\"${name}\": no counterpart: unresolved placeholder: pass its value with --properties";
    assert!(missing.iter().any(|line| line == expected), "{missing:?}");
}

#[test]
fn topics_are_forwarded_to_queues_by_joins() {
    let text = "<broker><destinationInterceptors><virtualDestinationInterceptor><virtualDestinations>
        <compositeTopic name='all'><forwardTo>
          <filteredDestination selector=\"region = 'EU'\" queue='eu'/>
          <filteredDestination selector='region ==' queue='us'/>
          <topic physicalName='copy'/>
        </forwardTo></compositeTopic>
        <compositeQueue name='q'><forwardTo><queue physicalName='r'/></forwardTo></compositeQueue>
        </virtualDestinations></virtualDestinationInterceptor></destinationInterceptors></broker>";
    let imported = activemq(text, &options()).unwrap();
    let joins: Vec<_> = tables(&imported)
        .split("\n\n")
        .filter(|table| table.starts_with("[[join]]"))
        .map(str::to_owned)
        .collect();
    let expected = [
        "[[join]]\nname = \"all->eu\"\ndestination = \"eu\"\nfilter = \"region = 'EU'\"\nsource = \"all\"",
        "[[join]]\nname = \"all->copy\"\ndestination = \"channel://copy\"\nsource = \"all\"",
        "[[join]]\nname = \"composite-queues/q->r\"\ndestination = \"r\"\nsource = \"composite-queues/q\"",
    ];
    assert_eq!(joins, expected);
    let missing = entries(&imported, Fate::Missing);
    assert!(
        missing[0].contains("line 4") && missing[0].contains("the selector does not parse"),
        "{missing:?}"
    );
    assert_eq!(missing.len(), 1, "{missing:?}");
}

#[test]
fn redelivery_of_the_broker_counts_the_first_delivery() {
    let text = "<broker><plugins><redeliveryPlugin><redeliveryPolicyMap><redeliveryPolicyMap>
        <redeliveryPolicyEntries><redeliveryPolicy queue='slow' maximumRedeliveries='-1' redeliveryDelay='5000'/></redeliveryPolicyEntries>
        <defaultEntry><redeliveryPolicy maximumRedeliveries='3' useExponentialBackOff='true' backOffMultiplier='2'/></defaultEntry>
        </redeliveryPolicyMap></redeliveryPolicyMap></redeliveryPlugin></plugins></broker>";
    let written = tables(&activemq(text, &options()).unwrap());
    let base = "[defaults.queue]\ndiscard_non_persistent = true\nexpiry_queue = \"ActiveMQ.DLQ\"\nmax_delivery_attempts = 4\nmax_priority = 0\nmax_redelivery_delay = \"30d\"\norder_timeout = \"10s\"\nredelivery_delay = \"1s\"\nredelivery_multiplier = 2.0\nretry_rejected = true";
    assert!(written.contains(base), "{written}");
    let slow = "queue = \"slow\"\nmax_delivery_attempts = -1\nmax_redelivery_delay = \"\"\nredelivery_delay = \"5s\"\nredelivery_multiplier = 1.0";
    assert!(written.contains(slow), "{written}");
}

#[test]
fn what_is_no_configuration_is_refused_with_its_line() {
    for (text, line, message) in [
        (
            "",
            1,
            "no 'broker' or 'networkConnectors' element found: this is not an ActiveMQ Classic configuration",
        ),
        ("<broker>\n<a>\n</b></broker>", 3, "element 'a' is closed by </b>"),
        ("<beans>\n<broker/>", 2, "the file ends before element 'beans' is closed"),
        ("<broker/>\n</beans>", 2, "</beans> has no opening tag"),
        (
            "<broker/>\n<broker/>",
            2,
            "there is another broker on line 1: import each broker from a separate file",
        ),
        ("<?xml version='1.0'\n?>\n<broker a=1/>", 3, "invalid XML: expected a quote not '1'"),
    ] {
        assert_eq!(fault(activemq(text, &options())), (line, message.to_owned()), "{text}");
    }
}

#[test]
fn a_closed_broker_stays_closed() {
    for (option, plugin) in [("?needClientAuth=true", ""), ("", "<jaasAuthenticationPlugin/>")] {
        let source = format!(
            "<broker><plugins>{plugin}</plugins><transportConnectors>
             <transportConnector uri='amqp+ssl://0.0.0.0:5671{option}'/></transportConnectors></broker>"
        );
        let imported = activemq(&source, &options()).unwrap();
        assert_eq!(checked(&imported).security.mode, postroad_config::SecurityMode::Secure);
        assert!(entries(&imported, Fate::Missing).concat().contains("certificate = true"));
    }
}

#[test]
fn a_connector_keeps_its_tls_restrictions_or_reports_them() {
    let import = |options_of_uri: &str| {
        let connector = format!("<transportConnector uri='ssl://127.0.0.1:1?transport.{options_of_uri}'/>");
        let source = format!("<broker><transportConnectors>{connector}</transportConnectors></broker>");
        let imported = activemq(&source, &options()).unwrap();
        let suites = checked(&imported).listeners[0].options.tls_policy().suites().count();
        (suites, entries(&imported, Fate::Missing).concat().contains("option enabled"))
    };
    assert_eq!(import("enabledProtocols=TLSv1.3"), (3, false));
    assert_eq!(import("enabledProtocols=TLSv1.2"), (9, true));
    assert_eq!(import("enabledCipherSuites=TLS_AES_128_GCM_SHA256"), (1, false));
    assert_eq!(import("enabledCipherSuites=TLS_AES_128_GCM_SHA256,SSL_RSA_WITH_RC4_128_SHA"), (1, true));
    assert_eq!(import("enabledCipherSuites=SSL_RSA_WITH_RC4_128_SHA"), (9, true));
}

#[test]
fn the_default_redelivery_holds_for_queues_with_another_policy() {
    let source = "<broker><destinationPolicy><policyMap><policyEntries><policyEntry queue='A'/></policyEntries></policyMap>
        </destinationPolicy><plugins><redeliveryPlugin><redeliveryPolicy queue='B' maximumRedeliveries='2'/>
        <redeliveryPolicy maximumRedeliveries='-1'/></redeliveryPlugin></plugins></broker>";
    let text = tables(&activemq(source, &options()).unwrap());
    let attempts: Vec<_> =
        text.lines().filter_map(|line| line.strip_prefix("max_delivery_attempts = ")).collect();
    assert_eq!(attempts, ["-1", "3", "-1"], "the defaults, the queue B and all subscriptions: {text}");
}

const JETTY: &str = "<beans><bean id='jettyPort'><property name='host' value='0.0.0.0'/><property name='port' value='8162'/></bean>
    <bean id='adminSecurityConstraint'><property name='roles' value='admins'/></bean>LOGIN</beans>";
const JAAS_LOGIN: &str = "<bean class='org.eclipse.jetty.jaas.JAASLoginService'><property name='loginModuleName' value='shop'/></bean>";

/// The users with their groups, and the address of the HTTP listener, after an import with files beside it.
fn with_files(plugin: &str, console_login: &str, modules: &str) -> String {
    let file = |name: &str, entries: &[(&str, &str)]| {
        (
            name.to_owned(),
            entries.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect(),
        )
    };
    let beside = crate::Beside {
        jetty: Some(JETTY.replace("LOGIN", console_login)),
        login_config: Some(format!(
            "/* shop {{ old }}; */\nother {{ a.Guest required; }};\nshop {{\n{modules}\n}};"
        )),
        properties: [
            file("shop.properties", &[("ann", "secret-a"), ("bob", "ENC(x)")]),
            file("groups.properties", &[("admins", "ann"), ("admin", "ann, bob")]),
            file("jetty-realm.properties", &[("root", "secret-r, admins"), ("viewer", "secret-v, users")]),
        ]
        .into(),
    };
    let source = format!(
        "<beans><broker><plugins>{plugin}</plugins><transportConnectors><transportConnector uri='tcp://127.0.0.1:61616'/>
         </transportConnectors></broker><import resource='jetty.xml'/></beans>"
    );
    let imported = activemq(&source, &Options { beside, ..options() }).unwrap();
    checked(&imported);
    assert!(imported.account.entries.iter().all(|entry| !entry.to_string().contains("secret-")));
    let is_meant = |line: &&str| {
        line.starts_with("groups")
            || line.starts_with("password")
            || (line.starts_with("address") && line.contains(":8162"))
    };
    imported.config.lines().filter(is_meant).collect::<Vec<_>>().join("; ").replace('"', "")
}

#[test]
fn the_files_beside_a_configuration_give_users_and_the_address_of_the_console() {
    let jaas = "<jaasAuthenticationPlugin configuration='shop'/>";
    let module = "org.apache.activemq.jaas.PropertiesLoginModule required\n org.apache.activemq.jaas.properties.user=\"shop.properties\";";
    assert!(with_files(jaas, JAAS_LOGIN, module).contains("groups = []; password = secret-a"));
    let module = &module.replace(';', " org.apache.activemq.jaas.properties.group=\"groups.properties\";");
    let bob = "groups = [imported-admin]; password_file = secrets/bob";
    assert_eq!(
        with_files(jaas, JAAS_LOGIN, module),
        format!(
            "address = 0.0.0.0:8162; groups = [imported-admin, admins, admin]; password = secret-a; {bob}"
        )
    );
    let realm = "<bean class='org.eclipse.jetty.security.HashLoginService'>
        <property name='config' value='${activemq.conf}/jetty-realm.properties'/></bean>";
    assert!(!with_files(jaas, &realm.replace("jetty-realm", "private/realm"), module).contains("root"));
    assert!(with_files(jaas, realm, module).ends_with(&format!(
        "admins]; password = secret-a; {bob}; groups = [admin]; password_file = secrets/root"
    )));
    // An open broker must not get an administrative interface that other machines reach.
    assert_eq!(with_files("", JAAS_LOGIN, module), "address = 127.0.0.1:8162");
    // A second required module may have kept these users out.
    let stricter = format!("{module} org.apache.activemq.jaas.LDAPLoginModule required;");
    assert_eq!(
        with_files(jaas, JAAS_LOGIN, &stricter),
        "address = 0.0.0.0:8162; password_file = secrets/admin; groups = [admin]"
    );
    postroad_testkit::proves("NET-1404");
}
