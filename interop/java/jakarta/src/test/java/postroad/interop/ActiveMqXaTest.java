package postroad.interop;

import static javax.transaction.xa.XAResource.TMJOIN;
import static javax.transaction.xa.XAResource.TMNOFLAGS;
import static javax.transaction.xa.XAResource.TMSTARTRSCAN;
import static javax.transaction.xa.XAResource.TMSUCCESS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.arjuna.ats.arjuna.common.ObjectStoreEnvironmentBean;
import com.arjuna.ats.arjuna.common.arjPropertyManager;
import com.arjuna.ats.arjuna.common.recoveryPropertyManager;
import com.arjuna.ats.arjuna.recovery.RecoveryManager;
import com.arjuna.ats.internal.arjuna.recovery.AtomicActionRecoveryModule;
import com.arjuna.ats.internal.arjuna.utils.ManualProcessId;
import com.arjuna.ats.internal.jta.recovery.arjunacore.XARecoveryModule;
import com.arjuna.ats.jta.TransactionManager;
import com.arjuna.ats.jta.recovery.XAResourceRecoveryHelper;
import com.arjuna.common.internal.util.propertyservice.BeanPopulator;
import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.MessageConsumer;
import jakarta.jms.XAConnection;
import jakarta.jms.XASession;
import java.io.Serializable;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Proxy;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.List;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;
import org.apache.activemq.ActiveMQXAConnectionFactory;
import org.apache.activemq.command.XATransactionId;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.api.io.TempDir;

/** XA with ActiveMQ's client: by hand, and under the transaction manager Narayana. */
class ActiveMqXaTest extends ActiveMqBase {
    private static byte xids;

    private static Xid xid() {
        XATransactionId xid = new XATransactionId();
        xid.setFormatId(1);
        xid.setGlobalTransactionId(new byte[] {++xids});
        xid.setBranchQualifier(new byte[] {1});
        return xid;
    }

    private XASession xa(String url) throws JMSException {
        XAConnection connection = new ActiveMQXAConnectionFactory(url).createXAConnection();
        connections.add(connection);
        connection.start();
        return connection.createXASession();
    }

    private XASession xa() throws JMSException {
        return xa(broker.openWireAddress() + "?jms.redeliveryPolicy.initialRedeliveryDelay=0");
    }

    /** Prepares a branch that moves a message. */
    private static Xid move(XASession session, MessageConsumer from, Destination to) throws Exception {
        Xid xid = xid();
        session.getXAResource().start(xid, TMNOFLAGS);
        send(session, to, text(receive(from)));
        session.getXAResource().end(xid, TMSUCCESS);
        assertEquals(XAResource.XA_OK, session.getXAResource().prepare(xid));
        return xid;
    }

    private static int errorOf(Executable order) {
        return assertThrows(XAException.class, order).errorCode;
    }

    /** Connections that a crash has cut fail when they are closed. */
    private void abandonConnections() {
        for (var connection : connections) {
            try {
                connection.close();
            } catch (JMSException cut) {
                // The client has stopped its threads all the same.
            }
        }
        connections.clear();
    }

    @Test
    void twoConnectionsWorkForOneBranchAndARollbackLeavesMessagesWithTheirConsumer() throws Exception {
        Destination in = queue();
        Destination out = queue();
        send(session(""), in, "a");
        XASession sender = xa();
        XASession receiver = xa();
        XAResource first = sender.getXAResource();
        assertTrue(first.isSameRM(receiver.getXAResource()));
        MessageConsumer consumer = receiver.createConsumer(in);
        for (String end : List.of("rollback", "prepare and rollback", "lose the sender", "prepare and commit")) {
            Xid xid = xid();
            XASession joined = end.startsWith("lose") ? xa() : sender;
            joined.getXAResource().start(xid, TMNOFLAGS);
            receiver.getXAResource().start(xid, TMJOIN);
            send(joined, out, text(receive(consumer)));
            joined.getXAResource().end(xid, TMSUCCESS);
            receiver.getXAResource().end(xid, TMSUCCESS);
            if (end.startsWith("lose")) {
                connections.remove(connections.size() - 1).close();
                assertEquals(XAException.XA_RBROLLBACK, errorOf(() -> first.prepare(xid)));
                continue;
            }
            if (end.startsWith("prepare")) {
                assertEquals(XAResource.XA_OK, first.prepare(xid));
            }
            assertEquals(List.of(), rest(out));
            if (end.endsWith("commit")) {
                first.commit(xid, false);
            } else {
                first.rollback(xid);
            }
            assertEquals(List.of(), rest(in));
        }
        consumer.close();
        assertEquals(List.of(List.of(), List.of("a")), List.of(rest(in), rest(out)));
        Spec.proves("OW-15");
    }

    @Test
    void anOperatorDecidesAfterACrashAndTheManagerIsTold() throws Exception {
        Destination in = queue();
        Destination out = queue();
        send(session(""), in, "a", "b");
        XASession session = xa();
        MessageConsumer consumer = session.createConsumer(in);
        Xid first = move(session, consumer, out);
        consumer.close();
        Xid second = move(session, session.createConsumer(in), out);
        broker.crash();
        abandonConnections();
        assertEquals(List.of(List.of(), List.of()), List.of(rest(in), rest(out)));
        List<String> ids = List.of("1:%02x:01".formatted(xids - 1), "1:%02x:01".formatted(xids));
        assertTrue(ids.stream().allMatch(broker.command("transaction", "list")::contains));
        assertTrue(broker.command("queue", "delete", out.toString().substring("queue://".length())).contains("prepared"));
        assertTrue(broker.command("transaction", "commit", ids.get(0)).contains(" committed."));
        assertTrue(broker.command("transaction", "rollback", ids.get(1)).contains(" rolled back."));
        assertTrue(broker.command("transaction", "commit", ids.get(1)).startsWith("failed"));
        assertEquals(List.of(List.of("b"), List.of("a")), List.of(rest(in), rest(out)));
        XAResource manager = xa().getXAResource();
        assertEquals(List.of(first, second), Arrays.asList(manager.recover(TMSTARTRSCAN)));
        manager.commit(first, false);
        assertEquals(XAException.XA_HEURRB, errorOf(() -> manager.commit(second, false)));
        manager.forget(second);
        assertEquals(0, manager.recover(TMSTARTRSCAN).length);
        Spec.proves("OW-17");
    }

    @Test
    void aBranchReservesItsRequiredCopyAndStoresItOnceAtItsCommitAfterACrash() throws Exception {
        var in = queue();
        var out = queue();
        var audit = queue();
        broker.command("queue", "create", audit.getQueueName(), "--capacity", "1");
        broker.command("queue", "create", out.getQueueName(), "--copy-to", audit.getQueueName(), "--copy-required");
        send(session(""), in, "a");
        XASession session = xa();
        MessageConsumer consumer = session.createConsumer(in);
        session.getXAResource().rollback(move(session, consumer, out));
        Xid xid = move(session, consumer, out);
        assertThrows(JMSException.class, () -> send(session("jms.alwaysSyncSend=true"), out, "its copy has no room"));
        broker.crash();
        abandonConnections();
        assertEquals(List.of(List.of(), List.of()), List.of(rest(out), rest(audit)));
        xa().getXAResource().commit(xid, false);
        assertEquals(List.of(List.of(), List.of("a"), List.of("a")), List.of(rest(in), rest(out), rest(audit)));
        Spec.proves("QU-24");
    }

    /** A resource that votes yes, and kills the broker meanwhile. */
    private static XAResource killer() {
        return (XAResource) Proxy.newProxyInstance(Broker.class.getClassLoader(), new Class<?>[] {XAResource.class},
                (InvocationHandler & Serializable) (self, method, arguments) -> switch (method.getName()) {
                    case "prepare" -> {
                        broker.crash();
                        yield XAResource.XA_OK;
                    }
                    case "equals", "isSameRM" -> self == arguments[0];
                    case "setTransactionTimeout" -> true;
                    case "hashCode", "getTransactionTimeout" -> 0;
                    default -> null;
                });
    }

    /** Its log lies in a folder, and it opens no port. */
    private static RecoveryManager narayana(Path folder) throws Exception {
        arjPropertyManager.getCoreEnvironmentBean().setProcessImplementationClassName(ManualProcessId.class.getName());
        arjPropertyManager.getCoreEnvironmentBean().setPid(1);
        arjPropertyManager.getCoordinatorEnvironmentBean().setTransactionStatusManagerEnable(false);
        arjPropertyManager.getObjectStoreEnvironmentBean().setObjectStoreDir(folder.toString());
        for (String store : List.of("communicationStore", "stateStore")) {
            BeanPopulator.getNamedInstance(ObjectStoreEnvironmentBean.class, store).setObjectStoreDir(folder.toString());
        }
        var recovery = recoveryPropertyManager.getRecoveryEnvironmentBean();
        recovery.setRecoveryListener(false);
        recovery.setRecoveryBackoffPeriod(1);
        recovery.setExpiryScannerClassNames(List.of());
        recovery.setRecoveryModuleClassNames(List.of(AtomicActionRecoveryModule.class.getName(), XARecoveryModule.class.getName()));
        return RecoveryManager.manager(RecoveryManager.DIRECT_MANAGEMENT);
    }

    @Test
    void narayanaRecoversATransactionOfTwoBrokersAfterACrash(@TempDir Path folder) throws Exception {
        RecoveryManager recovery = narayana(folder);
        Broker other = new Broker("A", "openwire", "");
        try {
            var in = queue();
            var out = queue();
            send(session(""), in, "a");
            XASession here = xa();
            XASession there = xa(other.openWireAddress());
            assertFalse(here.getXAResource().isSameRM(there.getXAResource()), "two brokers of one name are two resources");
            var manager = TransactionManager.transactionManager();
            manager.begin();
            for (XAResource resource : List.of(here.getXAResource(), there.getXAResource(), killer())) {
                manager.getTransaction().enlistResource(resource);
            }
            String text = text(receive(here.createConsumer(in)));
            send(here, out, text);
            send(there, out, text);
            manager.commit();
            abandonConnections();
            assertEquals(1, other.depth("queues", out.getQueueName()));
            assertEquals(List.of(List.of(), List.of()), List.of(rest(in), rest(out)));
            XAResource again = xa().getXAResource();
            XARecoveryModule.getRegisteredXARecoveryModule().addXAResourceRecoveryHelper(new XAResourceRecoveryHelper() {
                @Override
                public boolean initialise(String options) {
                    return true;
                }

                @Override
                public XAResource[] getXAResources() {
                    return new XAResource[] {again};
                }
            });
            recovery.scan();
            assertEquals(List.of("a"), rest(out));
            assertEquals(0, broker.depth("queues", in.getQueueName()));
            Spec.proves("OW-16");
        } finally {
            recovery.terminate();
            other.end();
        }
    }

    /** It forms a cluster from single processes. */
    @Test
    @Tag("single-broker")
    void aClientThatFailsOverCommitsOnceAtTheNextLeader() throws Exception {
        Broker leader = new Broker("C", "openwire", "");
        List<Broker> others = List.of(new Broker("C", "openwire", "", leader), new Broker("C", "openwire", "", leader));
        try {
            Broker.eventually(2, () -> leader.occurrences("/api/v1/members", "\"voter\""));
            String url = "failover:(%s,%s)?maxReconnectDelay=50".formatted(others.get(0).openWireAddress(), others.get(1).openWireAddress());
            var in = queue();
            var out = queue();
            send(connectTo(url).createSession(false, XASession.AUTO_ACKNOWLEDGE), in, "a");
            XASession session = xa(url);
            Xid xid = move(session, session.createConsumer(in), out);
            leader.end();
            assertEquals(List.of(xid), Arrays.asList(xa(url).getXAResource().recover(TMSTARTRSCAN)));
            session.getXAResource().commit(xid, false);
            assertEquals(0, others.get(0).depth("queues", in.getQueueName()));
            assertEquals(1, others.get(0).depth("queues", out.getQueueName()));
        } finally {
            abandonConnections();
            leader.end();
            for (Broker other : others) {
                other.end();
            }
        }
    }
}
