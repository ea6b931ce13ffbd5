package postroad.jakarta.jms;

import com.ibm.mq.constants.CMQC;
import jakarta.jms.MessageFormatException;

/**
 * The representation of numbers that MQMD's field `Encoding` names.
 * Each method converts between a value and the bits that a big-endian stream reads or writes for it.
 */
public final class Encoding {
    private static final int FLOAT_FRACTION_BITS = 24;
    private static final int DOUBLE_FRACTION_BITS = 56;
    private static final int S390_BIAS = 64;

    private final boolean reversesIntegers;
    private final int floats;

    private Encoding(int value) {
        reversesIntegers = (value & CMQC.MQENC_INTEGER_MASK) == CMQC.MQENC_INTEGER_REVERSED;
        floats = value & CMQC.MQENC_FLOAT_MASK;
    }

    /** The encoding for a value of `JMS_IBM_Encoding`. A part that is 0 (undefined) has Java's representation. */
    public static Encoding of(Object value) throws MessageFormatException {
        if (!isValid(value)) {
            throw new MessageFormatException("the encoding " + value + " is not supported: use a sum of MQENC_* values, such as 273 or 546");
        }
        return new Encoding(Integer.parseInt(value.toString().trim()));
    }

    static boolean isValid(Object value) {
        String digits = String.valueOf(value).trim();
        if (digits.isEmpty() || digits.length() > 3 || !digits.chars().allMatch(digit -> digit >= '0' && digit <= '9')) {
            return false;
        }
        int number = Integer.parseInt(digits);
        return (number & CMQC.MQENC_INTEGER_MASK) <= CMQC.MQENC_INTEGER_REVERSED
                && (number & CMQC.MQENC_DECIMAL_MASK) <= CMQC.MQENC_DECIMAL_REVERSED;
    }

    /** Whether text in UTF-16 is little-endian. The encoding of integers decides that. */
    static boolean isLittleEndian(Object value) {
        return isValid(value) && new Encoding(Integer.parseInt(value.toString().trim())).reversesIntegers;
    }

    /** Whether all numbers are as `DataOutputStream` writes them. */
    public boolean isJavas() { return !reversesIntegers && floats <= CMQC.MQENC_FLOAT_IEEE_NORMAL; }

    public short convert(short value) { return reversesIntegers ? Short.reverseBytes(value) : value; }
    public int convert(int value) { return reversesIntegers ? Integer.reverseBytes(value) : value; }
    public long convert(long value) { return reversesIntegers ? Long.reverseBytes(value) : value; }

    public float decodeFloat(int bits) {
        if (floats == CMQC.MQENC_FLOAT_S390) {
            return (float) fromS390(Integer.toUnsignedLong(bits), FLOAT_FRACTION_BITS);
        }
        return Float.intBitsToFloat(floats == CMQC.MQENC_FLOAT_IEEE_REVERSED ? Integer.reverseBytes(bits) : bits);
    }

    public double decodeDouble(long bits) {
        if (floats == CMQC.MQENC_FLOAT_S390) {
            return fromS390(bits, DOUBLE_FRACTION_BITS);
        }
        return Double.longBitsToDouble(floats == CMQC.MQENC_FLOAT_IEEE_REVERSED ? Long.reverseBytes(bits) : bits);
    }

    /** Throws for a value that the S/390 format cannot hold. */
    public int encode(float value) throws MessageFormatException {
        if (floats == CMQC.MQENC_FLOAT_S390) {
            return (int) toS390(value, FLOAT_FRACTION_BITS);
        }
        int bits = Float.floatToIntBits(value);
        return floats == CMQC.MQENC_FLOAT_IEEE_REVERSED ? Integer.reverseBytes(bits) : bits;
    }

    /** Throws for a value that the S/390 format cannot hold. */
    public long encode(double value) throws MessageFormatException {
        if (floats == CMQC.MQENC_FLOAT_S390) {
            return toS390(value, DOUBLE_FRACTION_BITS);
        }
        long bits = Double.doubleToLongBits(value);
        return floats == CMQC.MQENC_FLOAT_IEEE_REVERSED ? Long.reverseBytes(bits) : bits;
    }

    /** The format has a sign bit, an exponent of 7 bits to the base 16, and a fraction below 1. */
    private static double fromS390(long bits, int fractionBits) {
        int exponent = (int) (bits >>> fractionBits & 0x7f) - S390_BIAS;
        double magnitude = Math.scalb((double) (bits & (1L << fractionBits) - 1), 4 * exponent - fractionBits);
        return (bits >>> fractionBits + 7 & 1) == 0 ? magnitude : -magnitude;
    }

    /** Rounds to the nearest value. One below the format's range becomes zero. */
    private static long toS390(double value, int fractionBits) throws MessageFormatException {
        long sign = Double.doubleToRawLongBits(value) >>> 63 << fractionBits + 7;
        int exponent = Math.floorDiv(Math.getExponent(value), 4) + 1;
        if (exponent < -S390_BIAS) {
            return sign;
        } else if (exponent >= S390_BIAS) {
            throw new MessageFormatException("the S/390 floating-point format cannot hold " + value + ": use an IEEE encoding");
        }
        // Rounding drops bits only if the first hexadecimal digit is below 8, so it never carries into the exponent.
        long fraction = Math.round(Math.scalb(Math.abs(value), fractionBits - 4 * exponent));
        return sign | (long) (exponent + S390_BIAS) << fractionBits | fraction;
    }
}
