package postroad.jakarta.jms;

import com.ibm.mq.constants.CMQC;
import com.ibm.msg.client.jakarta.wmq.WMQConstants;
import jakarta.jms.JMSException;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.function.LongPredicate;
import java.util.function.Predicate;
import java.util.regex.Pattern;

/** Every property of connection factories and destinations, with what the library does about it. Any other name is refused. */
public final class Property {
    enum Treatment {
        /** The library implements it. */
        APPLIED,
        /** Only the values that turn the feature off are accepted. */
        REFUSED,
        /** It changes nothing for an application. The manual lists these. */
        INERT
    }

    private static final Map<String, Property> BY_NAME = new HashMap<>();
    private static final Map<String, String> BY_SHORT_NAME = new HashMap<>();
    private static final Set<String> OFF = Set.of("", "0", "false", "[]");
    private static final Set<String> FLAGS = Set.of("true", "false", "1", "0", "yes", "no");
    private static final Pattern NUMBER = Pattern.compile("[+-]?[0-9]{1,18}");
    /** Gives the security settings of IBM's later releases the reason code of the known ones. */
    private static final Pattern SECURITY = Pattern.compile("(?i)ssl|tls|cert|cipher|crypt|fips|token");

    final String name;
    final Treatment treatment;
    private Predicate<String> accepts = value -> true;
    private int reason = CMQC.MQRC_OPTIONS_ERROR;
    /** The valid values of an applied property, or why a refused one is refused. */
    private String explanation;

    static {
        defineFactoryProperties();
        defineDestinationProperties();
        defineRefusedProperties();
        defineInertProperties();
        defineInertPropertiesOfOtherModes();
    }

    /** The short names are those of IBM's administration tool. */
    private Property(Treatment treatment, String name, String... shortNames) {
        this.name = name;
        this.treatment = treatment;
        BY_NAME.put(name, this);
        for (String shortName : shortNames) {
            BY_SHORT_NAME.put(shortName, name);
        }
    }

    /** `Connector` validates addresses, the transport type, reconnect options and TLS settings, since they depend on each other. */
    private static void defineFactoryProperties() {
        applied(WMQConstants.ASYNC_EXCEPTIONS, "AEX").number("-1 or 1", value -> Math.abs(value) == 1);
        applied(WMQConstants.CLIENT_ID, "CID");
        applied(WMQConstants.PASSWORD);
        applied(WMQConstants.USERID);
        applied(WMQConstants.WMQ_APPLICATIONNAME, "APPNAME");
        applied(WMQConstants.WMQ_CCDTURL, "CCDT", "CCDTURL");
        applied(WMQConstants.WMQ_CLIENT_RECONNECT_OPTIONS, "CROPT");
        applied(WMQConstants.WMQ_CLIENT_RECONNECT_TIMEOUT, "CRT").between(0, Integer.MAX_VALUE);
        applied(WMQConstants.WMQ_CONNECTION_MODE, "TRAN");
        applied(WMQConstants.WMQ_CONNECTION_NAME_LIST, "CNLIST", "CRSHOSTS");
        applied(WMQConstants.WMQ_HOST_NAME, "HOST");
        applied(WMQConstants.WMQ_LOCAL_ADDRESS, "LA");
        applied(WMQConstants.WMQ_PORT, "PORT");
        applied(WMQConstants.WMQ_QUEUE_MANAGER, "QMGR");
        applied(WMQConstants.WMQ_SSL_CIPHER_SPEC);
        applied(WMQConstants.WMQ_SSL_CIPHER_SUITE, "SCPHS");
        applied(WMQConstants.WMQ_SSL_SOCKET_FACTORY);
        applied(WMQConstants.WMQ_TARGET_CLIENT_MATCHING, "TCM").flag();
        applied(WMQConstants.WMQ_WILDCARD_FORMAT, "WCFMT").between(0, 1);
    }

    private static void defineDestinationProperties() {
        LongPredicate isCcsid = value -> value == 0 || Charsets.find(value) != null;
        LongPredicate isExpiry = value -> value == WMQConstants.WMQ_EXP_APP || value >= 0;
        LongPredicate isPersistence = value -> value >= -2 && value <= 3 && value != 0;
        applied(DestinationUri.NAME, "QU", "TOP");
        applied(WMQConstants.DELIVERY_MODE).number("-2, -1, 1, 2 or 3", isPersistence);
        applied(WMQConstants.TIME_TO_LIVE).number("milliseconds, or -2", isExpiry);
        applied(WMQConstants.WMQ_CCSID, "CCS").number("a CCSID that this JVM has, such as 1208", isCcsid);
        applied(WMQConstants.WMQ_ENCODING, "ENC").number("a sum of MQENC_* values, such as 273 or 546", Encoding::isValid);
        applied(WMQConstants.WMQ_EXPIRY, "EXP").number("milliseconds, or -2", isExpiry);
        applied(WMQConstants.WMQ_MESSAGE_BODY, "MBODY").between(0, 2);
        applied(WMQConstants.WMQ_MQMD_MESSAGE_CONTEXT, "MDCTX").between(0, 2);
        applied(WMQConstants.WMQ_MQMD_READ_ENABLED, "MDR").flag();
        applied(WMQConstants.WMQ_MQMD_WRITE_ENABLED, "MDW").flag();
        applied(WMQConstants.WMQ_PERSISTENCE, "PER").number("-2, -1, 1, 2 or 3", isPersistence);
        applied(WMQConstants.WMQ_PRIORITY, "PRI").between(-2, 9);
        applied(WMQConstants.WMQ_PUT_ASYNC_ALLOWED, "PAALD").between(-1, 1);
        applied(WMQConstants.WMQ_READ_AHEAD_ALLOWED, "RAALD").between(-1, 1);
        applied(WMQConstants.WMQ_RECEIVE_CCSID, "RCCS").number("a CCSID that this JVM has, such as 1208", isCcsid);
        applied(WMQConstants.WMQ_RECEIVE_CONVERSION, "RCNV").between(1, 2);
        applied(WMQConstants.WMQ_TARGET_CLIENT, "TC").between(0, 1);
        DestinationUri.BROKER_OPTIONS.forEach(Property::applied);
    }

    private static void defineRefusedProperties() {
        exit(WMQConstants.WMQ_RECEIVE_EXIT, "RCX");
        exit(WMQConstants.WMQ_RECEIVE_EXIT_INIT, "RCXI");
        exit(WMQConstants.WMQ_SECURITY_EXIT, "SCX", "SXC");
        exit(WMQConstants.WMQ_SECURITY_EXIT_INIT, "SCXI");
        exit(WMQConstants.WMQ_SEND_EXIT, "SDX");
        exit(WMQConstants.WMQ_SEND_EXIT_INIT, "SDXI");
        security(WMQConstants.WMQ_SSL_CERT_STORES_STR, "SCRL");
        security(WMQConstants.WMQ_SSL_FIPS_REQUIRED, "SFIPS");
        security(WMQConstants.WMQ_SSL_KEY_RESETCOUNT, "SRC");
        List.of(CMQC.CERTIFICATE_VALIDATION_POLICY, WMQConstants.TOKEN_CLIENT_ID, WMQConstants.TOKEN_CLIENT_SECRET, WMQConstants.TOKEN_ENDPOINT,
                WMQConstants.TOKEN_HTTPS_CERT_VALIDATION_POLICY, WMQConstants.TOKEN_SSL_SOCKET_FACTORY, WMQConstants.WMQ_ALTERNATE_USER_ID,
                WMQConstants.WMQ_CCDT_HTTPS_CERT_VALIDATION_POLICY, WMQConstants.WMQ_CCDT_SSL_SOCKET_FACTORY, WMQConstants.WMQ_SSL_CERT_STORES_COL,
                WMQConstants.WMQ_SSL_CRYPTO_HW, WMQConstants.WMQ_SSL_KEY_REPOSITORY).forEach(Property::security);
        refused("the peer name is not supported, and the broker's certificate must match the host name", WMQConstants.WMQ_SSL_PEER_NAME, "SPEER")
                .reason = CMQC.MQRC_SSL_PEER_NAME_ERROR;
        refused("cloned subscribers are not supported, but shared durable consumers are", WMQConstants.WMQ_CLONE_SUPPORT, "CLS");
        refused("a send does not report the failures of earlier sends, but the ExceptionListener does", WMQConstants.WMQ_SEND_CHECK_COUNT, "SCC");
        refused("only a connection has a resolved queue manager", WMQConstants.WMQ_RESOLVED_QUEUE_MANAGER);
        // The fastpath, shared and isolated bindings mean nothing in client mode.
        refused("connect options other than the binding type are not supported", WMQConstants.WMQ_CONNECT_OPTIONS, "CTO")
                .accepts = Set.of("", "0", "1", "256", "512")::contains;
        refused("the migration mode for versions below 7 is not supported", WMQConstants.WMQ_PROVIDER_VERSION, "PVER")
                .accepts = Pattern.compile("(?i)|unspecified|([7-9]|[1-9][0-9])(\\..*)?").asMatchPredicate();
    }

    private static void defineInertProperties() {
        inert(WMQConstants.USER_AUTHENTICATION_MQCSP);
        inert(WMQConstants.WMQ_BALANCING_APPLICATION_TYPE);
        inert(WMQConstants.WMQ_BALANCING_OPTIONS);
        inert(WMQConstants.WMQ_BALANCING_TIMEOUT);
        inert(WMQConstants.WMQ_CF_DESCRIPTION);
        inert(WMQConstants.WMQ_CHANNEL, "CHAN");
        inert(WMQConstants.WMQ_CONNECTION_TAG, "CT");
        inert(WMQConstants.WMQ_DEST_DESCRIPTION, "DESC");
        inert(WMQConstants.WMQ_FAIL_IF_QUIESCE, "FIQ");
        inert(WMQConstants.WMQ_HEADER_COMP, "HC");
        inert(WMQConstants.WMQ_MAP_NAME_STYLE, "MNS");
        inert(WMQConstants.WMQ_MESSAGE_RETENTION, "MRET");
        inert(WMQConstants.WMQ_MSG_BATCH_SIZE, "MBS");
        inert(WMQConstants.WMQ_MSG_COMP, "MC");
        inert(WMQConstants.WMQ_POLLING_INTERVAL, "PINT");
        inert(WMQConstants.WMQ_QMGR_CCSID);
        inert(WMQConstants.WMQ_READ_AHEAD_CLOSE_POLICY, "RACP");
        inert(WMQConstants.WMQ_REPLYTO_STYLE, "RTOST");
        inert("replyToStyle");
        inert(WMQConstants.WMQ_RESCAN_INTERVAL, "RINT");
        inert(WMQConstants.WMQ_SHARE_CONV_ALLOWED, "SCALD");
        inert(WMQConstants.WMQ_SYNCPOINT_ALL_GETS, "SPAG");
        inert(WMQConstants.WMQ_TEMPORARY_MODEL, "TM");
        inert(WMQConstants.WMQ_TEMP_Q_PREFIX, "TQPFX");
        inert(WMQConstants.WMQ_TEMP_TOPIC_PREFIX, "TTP");
        inert(WMQConstants.WMQ_USE_CONNECTION_POOLING, "UCP");
        // The administration tool writes these for itself.
        inert("version", "VER");
        List.of("BVERU", "XMSC_ADMIN_OBJECT_TYPE", "XMSC_CONNECTION_TYPE", "XMSC_CONNECTION_TYPE_NAME", "XMSC_WMQ_CONNECTION_NAME_LIST_INT")
                .forEach(Property::inert);
    }

    /** These apply only to the migration mode and to real-time connections, and both are refused. */
    private static void defineInertPropertiesOfOtherModes() {
        inert(WMQConstants.WMQ_BROKER_CC_DUR_SUBQ, "CCDSUB");
        inert(WMQConstants.WMQ_BROKER_CC_SUBQ, "CCSUB");
        inert(WMQConstants.WMQ_BROKER_CONTROLQ, "BCON");
        inert(WMQConstants.WMQ_BROKER_DUR_SUBQ, "BDSUB");
        inert(WMQConstants.WMQ_BROKER_PUBQ, "BPUB");
        inert(WMQConstants.WMQ_BROKER_PUBQ_QMGR, "BPQM");
        inert(WMQConstants.WMQ_BROKER_QMGR, "BQM");
        inert(WMQConstants.WMQ_BROKER_SUBQ, "BSUB");
        inert(WMQConstants.WMQ_BROKER_VERSION, "BVER");
        inert(WMQConstants.WMQ_CLEANUP_INTERVAL, "CLINT");
        inert(WMQConstants.WMQ_CLEANUP_LEVEL, "CL");
        inert(WMQConstants.WMQ_MAX_BUFFER_SIZE, "MBSZ");
        inert(WMQConstants.WMQ_MESSAGE_SELECTION, "MSEL");
        inert(WMQConstants.WMQ_OPT_PUB, "OPTPUB");
        inert(WMQConstants.WMQ_OUTCOME_NOTIFICATION, "NOTIFY");
        inert(WMQConstants.WMQ_PROCESS_DURATION, "PROCDUR");
        inert(WMQConstants.WMQ_PUB_ACK_INTERVAL, "PAI");
        inert(WMQConstants.WMQ_RECEIVE_ISOLATION, "RCVISOL");
        inert(WMQConstants.WMQ_SPARSE_SUBSCRIPTIONS, "SSUBS");
        inert(WMQConstants.WMQ_STATUS_REFRESH_INTERVAL, "SRI");
        inert(WMQConstants.WMQ_SUBSCRIPTION_STORE, "SUBST");
        inert("multicast", "MCAST");
        inert("XMSC_RTT_DIRECT_AUTH", "DAUTH");
        inert("XMSC_RTT_PROXY_HOSTNAME", "PHOST");
        inert("XMSC_RTT_PROXY_PORT", "PPORT");
    }

    private static Property applied(String name, String... shortNames) { return new Property(Treatment.APPLIED, name, shortNames); }

    private static void inert(String name, String... shortNames) { new Property(Treatment.INERT, name, shortNames); }

    private static Property refused(String why, String name, String... shortNames) {
        Property property = new Property(Treatment.REFUSED, name, shortNames);
        property.accepts = Property::isOff;
        property.explanation = why;
        return property;
    }

    private static void exit(String name, String... shortNames) {
        refused("channel exits are not supported", name, shortNames).reason = CMQC.MQRC_CLIENT_EXIT_LOAD_ERROR;
    }

    private static void security(String name, String... shortNames) {
        refused("a security setting is not supported", name, shortNames).reason = CMQC.MQRC_SSL_CONFIG_ERROR;
    }

    private void number(String valid, LongPredicate isValid) {
        accepts = value -> NUMBER.matcher(value).matches() && isValid.test(Long.parseLong(value));
        explanation = valid;
    }

    private void between(int low, int high) { number("a number from " + low + " to " + high, value -> value >= low && value <= high); }

    private void flag() {
        accepts = value -> FLAGS.contains(value.toLowerCase(Locale.ROOT));
        explanation = "true or false";
    }

    static Map<String, Property> all() { return Collections.unmodifiableMap(BY_NAME); }

    /** The property behind a short name. Any other name stands for itself. */
    static String longName(String name) { return BY_SHORT_NAME.getOrDefault(name, name); }

    static boolean isOff(Object value) { return OFF.contains(value.toString().trim()); }

    /** Refuses the properties of a connection factory or destination unless all are known, and have supported values. */
    public static void check(Map<String, Object> properties) throws JMSException {
        for (Map.Entry<String, Object> entry : properties.entrySet()) {
            Property property = BY_NAME.get(entry.getKey());
            if (property != null) {
                property.check(entry.getValue());
            } else if (!entry.getKey().startsWith("JMS")) {
                // Names that begin with JMS belong to messages, and IBM's client does not read them here either.
                int reason = SECURITY.matcher(entry.getKey()).find() ? CMQC.MQRC_SSL_CONFIG_ERROR : CMQC.MQRC_OPTIONS_ERROR;
                throw Failures.of(reason, "unknown property '" + entry.getKey() + "': correct its name, or remove it");
            }
        }
    }

    /** The error for a refused property omits the value, which may be a secret. */
    private void check(Object value) throws JMSException {
        if (explanation == null || accepts.test(value.toString().trim())) {
            return;
        } else if (treatment == Treatment.REFUSED) {
            throw Failures.of(reason, explanation + ": remove " + name);
        }
        throw Failures.of(reason, "the property " + name + " is '" + value + "': set it to " + explanation);
    }
}
