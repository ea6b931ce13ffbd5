package postroad.jakarta.jms;

import java.nio.charset.Charset;
import java.nio.charset.StandardCharsets;
import java.util.Set;
import java.util.regex.Pattern;

/** Converts between IBM's numbers of character sets (CCSID) and the JVM's names. `JMS_IBM_Character_Set` may have either. */
final class Charsets {
    static final int UTF_8 = 1208;
    private static final int UTF_16 = 1200;
    private static final Set<Integer> UTF_16_FAMILY = Set.of(UTF_16, 13488, 17584);
    private static final Pattern DIGITS = Pattern.compile("[0-9]{1,9}");
    private static final Pattern NAME = Pattern.compile("[A-Za-z0-9][\\w.:+-]*");
    private static final Pattern CODE_PAGE = Pattern.compile("cp[0-9]{3,5}");

    private Charsets() {}

    /** The JVM's name of a character set, or the value itself for one that it does not have. */
    static String name(Object value) {
        Charset charset = find(value);
        return charset == null ? value.toString() : charset.name();
    }

    /** Null if the character set has no CCSID. */
    static Integer ccsid(Object value) {
        if (value instanceof Integer) {
            return (Integer) value;
        } else if (DIGITS.matcher(String.valueOf(value)).matches()) {
            return Integer.valueOf(value.toString());
        }
        Charset charset = find(value);
        if (charset == null) {
            return null;
        } else if (charset.equals(StandardCharsets.UTF_8) || charset.equals(StandardCharsets.UTF_16)) {
            return charset.equals(StandardCharsets.UTF_8) ? UTF_8 : UTF_16;
        }
        return charset.aliases().stream().filter(CODE_PAGE.asMatchPredicate())
                .map(alias -> Integer.valueOf(alias.substring(2))).min(Integer::compare).orElse(null);
    }

    /** Null if the JVM does not have the character set. */
    static Charset find(Object value) {
        String name = String.valueOf(value).trim();
        if (DIGITS.matcher(name).matches()) {
            int ccsid = Integer.parseInt(name);
            name = ccsid == UTF_8 ? "UTF-8" : UTF_16_FAMILY.contains(ccsid) ? "UTF-16" : String.format("cp%03d", ccsid);
        }
        return NAME.matcher(name).matches() && Charset.isSupported(name) ? Charset.forName(name) : null;
    }

    /** The character set of a body, or null. UTF-16 has no byte order mark there: the encoding gives its byte order. */
    static Charset ofBody(Object value, Object encoding) {
        Charset charset = find(value);
        if (StandardCharsets.UTF_16.equals(charset)) {
            return Encoding.isLittleEndian(encoding) ? StandardCharsets.UTF_16LE : StandardCharsets.UTF_16BE;
        }
        return charset;
    }
}
