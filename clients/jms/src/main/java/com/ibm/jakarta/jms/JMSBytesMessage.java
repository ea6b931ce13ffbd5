package com.ibm.jakarta.jms;

import io.netty.buffer.ByteBufOutputStream;
import jakarta.jms.BytesMessage;
import jakarta.jms.JMSException;
import java.nio.ByteBuffer;
import java.util.Arrays;
import org.apache.qpid.jms.message.JmsBytesMessage;
import org.apache.qpid.jms.message.facade.JmsBytesMessageFacade;
import postroad.jakarta.jms.Encoding;

/**
 * A `BytesMessage` with IBM MQ's ids and properties, whose numbers follow the encoding of the message or of its destination.
 * The destination is unknown while the body is written, so numbers are written in Java's representation, and converted afterwards.
 */
public class JMSBytesMessage extends JMSMessage implements BytesMessage {
    private enum Kind { SHORT, INT, LONG, FLOAT, DOUBLE }

    private static final Kind[] KINDS = Kind.values();

    private final JmsBytesMessage body;
    /** For each number that the application has written: the offset of its end in the upper half, and its kind in the lower. */
    private long[] numbers = {};
    private int count;
    /** The body as it was written. Null while the body is still that. */
    private byte[] unconverted;
    /** The encoding for reading. Null until it is needed. */
    private Encoding encoding;

    /** For the library. Applications create messages with their session. */
    public JMSBytesMessage(JmsBytesMessage message) {
        super(message);
        body = message;
    }

    @Override public long getBodyLength() throws JMSException { return body.getBodyLength(); }
    @Override public boolean readBoolean() throws JMSException { return body.readBoolean(); }
    @Override public byte readByte() throws JMSException { return body.readByte(); }
    @Override public int readUnsignedByte() throws JMSException { return body.readUnsignedByte(); }
    @Override public short readShort() throws JMSException { return encoding().convert(body.readShort()); }
    @Override public int readUnsignedShort() throws JMSException { return Short.toUnsignedInt(readShort()); }
    @Override public char readChar() throws JMSException { return body.readChar(); }
    @Override public int readInt() throws JMSException { return encoding().convert(body.readInt()); }
    @Override public long readLong() throws JMSException { return encoding().convert(body.readLong()); }
    @Override public float readFloat() throws JMSException { return encoding().decodeFloat(body.readInt()); }
    @Override public double readDouble() throws JMSException { return encoding().decodeDouble(body.readLong()); }
    @Override public String readUTF() throws JMSException { return body.readUTF(); }
    @Override public int readBytes(byte[] value) throws JMSException { return body.readBytes(value); }
    @Override public int readBytes(byte[] value, int length) throws JMSException { return body.readBytes(value, length); }
    @Override public void writeBoolean(boolean value) throws JMSException { body.writeBoolean(value); }
    @Override public void writeByte(byte value) throws JMSException { body.writeByte(value); }
    @Override public void writeChar(char value) throws JMSException { body.writeChar(value); }
    @Override public void writeUTF(String value) throws JMSException { body.writeUTF(value); }
    @Override public void writeBytes(byte[] value) throws JMSException { body.writeBytes(value); }
    @Override public void writeBytes(byte[] value, int offset, int length) throws JMSException { body.writeBytes(value, offset, length); }

    @Override
    public void writeShort(short value) throws JMSException {
        body.writeShort(value);
        wrote(Kind.SHORT);
    }

    @Override
    public void writeInt(int value) throws JMSException {
        body.writeInt(value);
        wrote(Kind.INT);
    }

    @Override
    public void writeLong(long value) throws JMSException {
        body.writeLong(value);
        wrote(Kind.LONG);
    }

    @Override
    public void writeFloat(float value) throws JMSException {
        body.writeFloat(value);
        wrote(Kind.FLOAT);
    }

    @Override
    public void writeDouble(double value) throws JMSException {
        body.writeDouble(value);
        wrote(Kind.DOUBLE);
    }

    @Override
    public void writeObject(Object value) throws JMSException {
        body.writeObject(value);
        if (value instanceof Short) {
            wrote(Kind.SHORT);
        } else if (value instanceof Integer) {
            wrote(Kind.INT);
        } else if (value instanceof Long) {
            wrote(Kind.LONG);
        } else if (value instanceof Float) {
            wrote(Kind.FLOAT);
        } else if (value instanceof Double) {
            wrote(Kind.DOUBLE);
        }
    }

    private void wrote(Kind kind) throws JMSException {
        long end = ((ByteBufOutputStream) ((JmsBytesMessageFacade) body.getFacade()).getOutputStream()).writtenBytes();
        if (count == numbers.length) {
            numbers = Arrays.copyOf(numbers, Math.max(8, 2 * count));
        }
        numbers[count++] = end << Integer.SIZE | kind.ordinal();
    }

    @Override
    public void reset() throws JMSException {
        encodeNumbers(count == 0 ? null : bodyEncoding());
        body.reset();
    }

    @Override
    public <T> T getBody(Class<T> type) throws JMSException {
        if (isBodyAssignableTo(type)) {
            reset();
        }
        return super.getBody(type);
    }

    @Override
    public void clearBody() throws JMSException {
        super.clearBody();
        count = 0;
        unconverted = null;
        encoding = null;
    }

    private Encoding encoding() throws JMSException {
        if (encoding == null) {
            encoding = Encoding.of(bodyEncoding());
        }
        return encoding;
    }

    @Override protected boolean hasNumbers() { return count > 0; }

    @Override
    protected void encodeNumbers(Object wanted) throws JMSException {
        if (count == 0) {
            encoding = null;
            return;
        }
        Encoding target = Encoding.of(wanted);
        // A message that is still being sent has its final form.
        if ((unconverted != null || !target.isJavas()) && !body.isReadOnly()) {
            if (unconverted == null) {
                unconverted = body.getBody(byte[].class);
            }
            ByteBuffer converted = ByteBuffer.wrap(unconverted.clone());
            for (int i = 0; i < count; i++) {
                convert(converted, (int) (numbers[i] >>> Integer.SIZE), KINDS[(int) numbers[i]], target);
            }
            body.clearBody();
            body.writeBytes(converted.array());
            body.reset();
        }
        encoding = target;
    }

    private static void convert(ByteBuffer bytes, int end, Kind kind, Encoding target) throws JMSException {
        switch (kind) {
            case SHORT:
                bytes.putShort(end - Short.BYTES, target.convert(bytes.getShort(end - Short.BYTES)));
                break;
            case INT:
                bytes.putInt(end - Integer.BYTES, target.convert(bytes.getInt(end - Integer.BYTES)));
                break;
            case LONG:
                bytes.putLong(end - Long.BYTES, target.convert(bytes.getLong(end - Long.BYTES)));
                break;
            case FLOAT:
                bytes.putInt(end - Float.BYTES, target.encode(bytes.getFloat(end - Float.BYTES)));
                break;
            default:
                bytes.putLong(end - Double.BYTES, target.encode(bytes.getDouble(end - Double.BYTES)));
        }
    }
}
