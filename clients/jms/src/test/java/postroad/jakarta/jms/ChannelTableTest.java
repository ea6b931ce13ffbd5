package postroad.jakarta.jms;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.ibm.msg.client.jakarta.wmq.WMQConstants;
import jakarta.jms.JMSException;
import java.util.List;
import java.util.Random;
import java.util.Set;
import java.util.TreeSet;
import org.junit.jupiter.api.Test;

/** Channel tables: their order, their refusals, and damaged ones. */
class ChannelTableTest {
    static String channel(String name, int port, String management) {
        return """
                {"name": "%s", "type": "clientConnection", "connectionManagement": {%s},
                 "clientConnection": {"queueManager": "GROUP", "connection": [{"host": "127.0.0.1", "port": %d}]}}""".formatted(name, management, port);
    }

    static String table(String... channels) {
        return "{\"channel\": [" + String.join(",", channels) + "]}";
    }

    private static String weighted(String name, int port, int weight, String affinity) {
        return channel(name, port, "\"clientWeight\": " + weight + ", \"affinity\": \"" + affinity + "\"");
    }

    private static List<Integer> ports(String table, Random random) throws JMSException {
        return new ChannelTable(table, "*GROUP", "").endpoints(random).stream().map(endpoint -> endpoint.port).toList();
    }

    @Test
    void channelsOfWeightZeroComeFirstByName() throws Exception {
        String table = table(weighted("A", 4, 9, "none"), channel("C", 2, ""), channel("C", 3, ""), channel("B", 1, ""));
        assertEquals(List.of(1, 2, 3, 4), ports(table, new Random(1)));
    }

    @Test
    void theFirstChoiceFollowsTheWeights() throws Exception {
        String table = table(weighted("A", 1, 2, "none"), weighted("B", 2, 4, "none"), weighted("C", 3, 14, "none"));
        Random random = new Random(1);
        int[] firsts = new int[4];
        for (int i = 0; i < 2000; i++) {
            List<Integer> ports = ports(table, random);
            assertEquals(List.of(1, 2, 3), ports.stream().sorted().toList());
            firsts[ports.get(0)]++;
        }
        assertEquals(200, firsts[1], 50);
        assertEquals(400, firsts[2], 60);
        assertEquals(1400, firsts[3], 70);
    }

    @Test
    void withAffinityAProcessKeepsItsOrder() throws Exception {
        String table = table(weighted("A", 1, 1, "preferred"), channel("B", 2, "\"clientWeight\": 1"));
        Random random = new Random(1);
        List<Integer> order = ports(table, random);
        for (int i = 0; i < 30; i++) {
            assertEquals(order, ports(table, random));
        }
    }

    /** The MQI library's tests have the same orders. */
    @Test
    void theHostNameDecidesTheOrder() {
        List<Integer> positions = List.of(0, 1, 2, 3, 4);
        List<Integer> weights = List.of(5, 3, 2, 7, 1);
        assertEquals(List.of(4, 3, 0, 1, 2), ChannelOrder.draw(positions, weights::get, ChannelOrder.seed("app1.example")));
        assertEquals(List.of(0, 3, 1, 4, 2), ChannelOrder.draw(positions, weights::get, ChannelOrder.seed("app2.example")));
    }

    @Test
    void aFailedChannelMovesToTheEndUntilTheTableChanges() throws Exception {
        String table = table(channel("F", 1, ""), weighted("G", 2, 5, "preferred"), weighted("H", 3, 3, "preferred"), weighted("I", 4, 2, "preferred"));
        List<Integer> before = ports(table, new Random(1));
        new ChannelTable(table, "*GROUP", "").endpoints(new Random(1)).subList(0, 2).forEach(endpoint -> endpoint.onFailure.run());
        assertEquals(List.of(1, before.get(2), before.get(3), before.get(1)), ports(table, new Random(1)));
        assertEquals(before, ports(table.replace("\"I\"", "\"J\""), new Random(1)));
    }

    @Test
    void aWeightMayBeAStringOfDigits() throws Exception {
        assertEquals(List.of(2, 1), ports(table(channel("A", 1, "\"clientWeight\": \"7\""), channel("B", 2, "")), new Random(1)));
    }

    @Test
    void aChannelBringsItsCipherAndReconnectOption() throws Exception {
        String secure = with(channel("A", 1, "\"defaultReconnect\": \"yes\""), "\"transmissionSecurity\": {\"cipherSpecification\": \"ANY\"}");
        List<Endpoint> endpoints = new ChannelTable("\ufeff" + table(secure, channel("B", 2, "")), "GROUP", "*TLS13").endpoints(new Random(1));
        assertEquals(List.of("ANY", "*TLS13"), endpoints.stream().map(endpoint -> endpoint.cipher).toList());
        assertEquals(WMQConstants.WMQ_CLIENT_RECONNECT, endpoints.get(0).reconnect);
    }

    private static String with(String channel, String member) {
        return "{" + member + "," + channel.substring(1);
    }

    private static int reason(String table) {
        return Fixtures.reason(() -> ports(table, new Random(1)));
    }

    @Test
    void unsupportedTablesAreRefused() {
        String plain = channel("A", 1, "");
        assertEquals(2600, reason("AMQR\0\0\1"));
        assertEquals(2058, reason(table(plain.replace("GROUP", "OTHER"))));
        assertEquals(2539, reason(table(weighted("A", 1, 100, "none"))));
        assertEquals(2406, reason(table(with(plain, "\"exits\": {\"send\": [{\"name\": \"\"}, {\"name\": \"zip\"}]}"))));
        assertEquals(2399, reason(table(with(plain, "\"transmissionSecurity\": {\"certificatePeerName\": \"CN=A\"}"))));
        assertEquals(2392, reason(table(with(plain, "\"transmissionSecurity\": {\"certificateLabel\": \"mine\"}"))));
    }

    @Test
    void aDamagedTableIsReadOrRefusedWithAReasonCode() {
        String table = table(weighted("A", 1, 2, "none"), with(channel("B", 2, ""), "\"exits\": {}, \"transmissionSecurity\": {}"));
        Random random = new Random(1);
        Set<Integer> outcomes = new TreeSet<>();
        for (int i = 0; i < 10_000; i++) {
            try {
                assertFalse(ports(ParserTest.mutated(table, random), random).isEmpty());
                outcomes.add(0);
            } catch (JMSException refused) {
                outcomes.add(Fixtures.reason(refused));
            }
        }
        assertTrue(outcomes.containsAll(Set.of(0, 2539, 2600)), outcomes.toString());
    }
}
