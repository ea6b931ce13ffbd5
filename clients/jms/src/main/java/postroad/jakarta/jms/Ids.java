package postroad.jakarta.jms;

import java.math.BigInteger;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Locale;
import java.util.Objects;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicLong;
import java.util.regex.MatchResult;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Message ids and correlation ids as IBM MQ has them: 24 bytes, written as `ID:` and 48 hexadecimal digits. */
public final class Ids {
    static final int LENGTH = 24;
    private static final String QPID_PREFIX = "ID:AMQP_BINARY:";
    private static final Pattern OWN = Pattern.compile("ID:\\p{XDigit}{48}");
    private static final Pattern SHORT = Pattern.compile("ID:(\\p{XDigit}{2}){1,23}");
    /** The comparison of an id with hexadecimal digits. The first alternative skips string literals. */
    private static final Pattern COMPARISON = Pattern.compile("'[^']*'|\\b(JMSCorrelationID)\\s*=\\s*'ID:(\\p{XDigit}+)'(?!')");
    private static final long PROCESS = UUID.randomUUID().getLeastSignificantBits();
    private static final AtomicLong SEQUENCE = new AtomicLong(UUID.randomUUID().getMostSignificantBits());
    private static final BigInteger FNV_OFFSET = new BigInteger("6c62272e07bb014262b821756295c58d", 16);
    private static final BigInteger FNV_PRIME = BigInteger.ONE.shiftLeft(88).add(BigInteger.valueOf(0x13b));
    private static final BigInteger FNV_MODULUS = BigInteger.ONE.shiftLeft(128);

    private Ids() {}

    static byte[] fresh() {
        return ByteBuffer.allocate(LENGTH).put("AMQ PRD ".getBytes(StandardCharsets.US_ASCII)).putLong(PROCESS).putLong(SEQUENCE.incrementAndGet()).array();
    }

    /** An id of Qpid JMS as the application sees it. Those of other clients keep their form, so that a reply finds its request. */
    static String fromQpid(String id) {
        boolean isOwn = id != null && id.startsWith(QPID_PREFIX) && id.length() == QPID_PREFIX.length() + 2 * LENGTH;
        return isOwn ? "ID:" + id.substring(QPID_PREFIX.length()).toLowerCase(Locale.ROOT) : id;
    }

    static String toQpid(String id) { return id != null && OWN.matcher(id).matches() ? QPID_PREFIX + id.substring(3) : id; }

    /** A correlation id for Qpid JMS. As in IBM MQ, `ID:` and fewer than 48 digits are bytes too, and are padded. */
    static String correlationToQpid(String id) {
        return toQpid(id != null && SHORT.matcher(id).matches() ? id + "0".repeat("ID:".length() + 2 * LENGTH - id.length()) : id);
    }

    /** In IBM MQ, `JMSCorrelationID = 'ID:6162'` compares the bytes of the MQMD, so it also finds the text `ab` and a padded binary id. */
    public static String inSelector(String selector) {
        return selector == null ? null : COMPARISON.matcher(selector).replaceAll(it -> Matcher.quoteReplacement(withOtherSpellings(it)));
    }

    private static String withOtherSpellings(MatchResult comparison) {
        String digits = comparison.group(2);
        if (digits == null || digits.length() % 2 != 0) {
            return comparison.group();
        }
        byte[] bytes = lowBytes(new BigInteger(digits, 16), digits.length() / 2);
        Set<String> spellings = new LinkedHashSet<>(List.of("ID:" + digits));
        if (bytes.length < LENGTH) {
            spellings.add(text(fitted(bytes)));
        }
        String decoded = new String(bytes, StandardCharsets.UTF_8).replaceFirst("\0+$", "");
        if (decoded.matches("[^\\p{Cc}\ufffd]+")) {
            spellings.add(decoded.replace("'", "''"));
        }
        return comparison.group(1) + " IN ('" + String.join("', '", spellings) + "')";
    }

    /** The bytes padded with zeros, or truncated, to the length of an id. */
    static byte[] fitted(byte[] bytes) { return Arrays.copyOf(bytes, LENGTH); }

    static String text(byte[] bytes) {
        StringBuilder text = new StringBuilder("ID:");
        for (byte next : bytes) {
            text.append(Character.forDigit(next >> 4 & 15, 16)).append(Character.forDigit(next & 15, 16));
        }
        return text.toString();
    }

    /** The 24 bytes of any id. A longer one gives the same digest as in the MQI library (MQI-9). */
    static byte[] bytes(String id) {
        String text = Objects.toString(toQpid(id), "");
        byte[] bytes = text.getBytes(StandardCharsets.UTF_8);
        String digits = text.startsWith(QPID_PREFIX) ? text.substring(QPID_PREFIX.length()) : "-";
        if (digits.length() % 2 == 0 && digits.matches("\\p{XDigit}*")) {
            bytes = lowBytes(new BigInteger("0" + digits, 16), digits.length() / 2);
        }
        if (bytes.length <= LENGTH) {
            return fitted(bytes);
        }
        BigInteger hash = FNV_OFFSET;
        for (byte next : bytes) {
            hash = hash.xor(BigInteger.valueOf(next & 0xff)).multiply(FNV_PRIME).mod(FNV_MODULUS);
        }
        return ByteBuffer.allocate(LENGTH).put("AMQ HASH".getBytes(StandardCharsets.US_ASCII)).put(lowBytes(hash, 16)).array();
    }

    private static byte[] lowBytes(BigInteger number, int length) {
        // The added bit keeps the leading zeros.
        byte[] bytes = number.setBit(8 * length).toByteArray();
        return Arrays.copyOfRange(bytes, bytes.length - length, bytes.length);
    }
}
