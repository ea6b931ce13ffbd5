package postroad.jakarta.jms;

import com.ibm.mq.constants.CMQC;
import jakarta.jms.JMSException;
import java.net.URL;
import java.util.Arrays;
import java.util.List;

/** Refuses the settings of the process that an application relies on for its security, and that the library does not implement. */
final class Unsupported {
    /** The allowlist for `ObjectMessage`, and the keys of Advanced Message Security. */
    private static final List<String> PROCESS_SETTINGS = List.of("com.ibm.mq.jms.allowlist", "com.ibm.mq.jms.whitelist", "MQS_KEYSTORE_CONF");
    /** A class that IBM's Javadoc names, and that this library does not have. */
    private static final String IBM_CLASS = "com/ibm/mq/jmqi/JmqiObject.class";

    private Unsupported() {}

    /** Checks the class path, the system properties and the environment. */
    static void checkProcess() throws JMSException {
        for (ClassLoader loader : Arrays.asList(Unsupported.class.getClassLoader(), Thread.currentThread().getContextClassLoader())) {
            URL found = loader == null ? null : loader.getResource(IBM_CLASS);
            if (found != null) {
                throw Failures.of(CMQC.MQRC_ENVIRONMENT_ERROR, "IBM's client is also on the class path (" + found + "): exclude it");
            }
        }
        for (String name : PROCESS_SETTINGS) {
            if (System.getProperty(name) != null || System.getenv(name) != null) {
                throw Failures.of(CMQC.MQRC_ENVIRONMENT_ERROR, "the security setting " + name + " is not supported: remove it");
            }
        }
    }
}
