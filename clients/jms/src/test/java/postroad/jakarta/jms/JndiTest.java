package postroad.jakarta.jms;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;

import com.ibm.mq.jakarta.jms.MQConnectionFactory;
import com.ibm.mq.jakarta.jms.MQQueue;
import com.ibm.mq.jakarta.jms.MQQueueConnectionFactory;
import com.ibm.mq.jakarta.jms.MQTopic;
import com.ibm.mq.jakarta.jms.MQTopicConnectionFactory;
import com.ibm.msg.client.jakarta.wmq.WMQConstants;
import jakarta.jms.ConnectionFactory;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Hashtable;
import java.util.Map;
import javax.naming.Context;
import javax.naming.InitialContext;
import javax.naming.NamingException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import postroad.interop.Launcher;

/** Lookups in a `.bindings` file, through the file system provider. */
class JndiTest {
    @TempDir
    Path directory;

    private Context context() throws NamingException {
        return new InitialContext(new Hashtable<>(Map.of(
                Context.INITIAL_CONTEXT_FACTORY, "com.sun.jndi.fscontext.RefFSContextFactory",
                Context.PROVIDER_URL, directory.toUri().toString())));
    }

    /** An entry in the format of IBM's administration tool. Each address is `TYPE=CONTENT`, or a type without content. */
    private static String entry(String name, Class<?> type, String... addresses) {
        StringBuilder text = new StringBuilder("%s/ClassName=%s\n%1$s/FactoryName=%2$sFactory\n".formatted(name, type.getName()));
        for (int i = 0; i < addresses.length; i++) {
            String[] parts = addresses[i].split("=", 2);
            text.append("%s/RefAddr/%d/Type=%s\n%1$s/RefAddr/%2$d/Encoding=String\n".formatted(name, i, parts[0]));
            text.append(parts.length == 1 ? "" : "%s/RefAddr/%d/Content=%s\n".formatted(name, i, parts[1]));
        }
        return text.toString();
    }

    @Test
    void theShortNamesOfIbmsToolAreRead() throws Exception {
        String address = "CRSHOSTS=127.0.0.1(" + Launcher.freePort() + ")";
        Files.writeString(directory.resolve(".bindings"), String.join("",
                entry("cf", MQQueueConnectionFactory.class, "VER=7", "TRAN=1", "QMGR=QM1", address, "SFIPS=false", "CCDTURL=null", "XMSC_WMQ_SEND_EXIT"),
                entry("exit", MQConnectionFactory.class, "TRAN=1", address, "SCX=com.example.Exit"),
                entry("pay", MQQueue.class, "QU=PAY", "QMGR=MUNICH", "TC=1", "PRI=-2", "MDR=true"),
                entry("prices", MQTopic.class, "TOP=prices/fruit")));
        MQQueueConnectionFactory factory = (MQQueueConnectionFactory) context().lookup("cf");
        assertEquals("QM1", factory.getQueueManager());
        assertEquals(2538, Fixtures.reason(factory::createQueueConnection));
        assertEquals(2406, Fixtures.reason(((ConnectionFactory) context().lookup("exit"))::createConnection));
        assertEquals("queue://MUNICH/PAY?mdReadEnabled=true&priority=-2&targetClient=1", context().lookup("pay").toString());
        assertEquals(new MQTopic("prices/fruit"), context().lookup("prices"));
    }

    @Test
    void everyShortNameIsAppliedOrRefused() throws Exception {
        String address = "CRSHOSTS=127.0.0.1(" + Launcher.freePort() + ")";
        Files.writeString(directory.resolve(".bindings"), String.join("",
                entry("exit", MQConnectionFactory.class, "TRAN=1", address, "SXC=com.example.Exit"),
                entry("unknown", MQConnectionFactory.class, "TRAN=1", address, "LATER=1"),
                entry("later", MQConnectionFactory.class, "TRAN=1", address, "LATER=1", "XMSC_WMQ_LATER=0", "XMSC_ADMIN_OBJECT_TYPE=20", "CCS=819"),
                entry("pay", MQQueue.class, "QU=PAY", "CCS=37", "ENC=546", "RCNV=2", "RCCS=819"),
                entry("prices", MQTopic.class, "TOP=prices/fr*", "WCFMT=1")));
        assertEquals(2406, Fixtures.reason(((ConnectionFactory) context().lookup("exit"))::createConnection));
        assertEquals(2046, Fixtures.reason(((ConnectionFactory) context().lookup("unknown"))::createConnection));
        MQConnectionFactory later = (MQConnectionFactory) context().lookup("later");
        assertEquals(819, later.getCCSID());
        assertEquals(2538, Fixtures.reason(later::createConnection));
        assertEquals("queue:///PAY?CCSID=37&encoding=546&receiveCCSID=819&receiveConversion=2", context().lookup("pay").toString());
        assertEquals("topic://prices/fr*?wildcardFormat=1", context().lookup("prices").toString());
    }

    @Test
    void aBoundObjectComesBackWithoutItsPassword() throws Exception {
        MQTopicConnectionFactory factory = new MQTopicConnectionFactory();
        factory.setPort(1415);
        factory.setStringProperty(WMQConstants.PASSWORD, "secret");
        context().bind("cf", factory);
        context().bind("pay", new MQQueue("queue://MUNICH/PAY?priority=7"));
        MQTopicConnectionFactory found = (MQTopicConnectionFactory) context().lookup("cf");
        assertEquals(1415, found.getPort());
        assertNull(found.getStringProperty(WMQConstants.PASSWORD));
        assertEquals("queue://MUNICH/PAY?priority=7", context().lookup("pay").toString());
    }
}
