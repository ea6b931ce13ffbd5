package postroad.jakarta.jms;

import com.ibm.mq.constants.CMQC;
import com.ibm.msg.client.jakarta.jms.JmsPropertyContext;
import jakarta.jms.JMSException;
import java.util.Map;
import java.util.Objects;
import java.util.TreeMap;
import java.util.concurrent.ConcurrentHashMap;
import javax.naming.NamingException;
import javax.naming.Reference;
import javax.naming.Referenceable;

/** The named properties of a connection factory or destination. */
public abstract class PropertyStore implements JmsPropertyContext, Referenceable {
    private static final long serialVersionUID = 1;

    private final ConcurrentHashMap<String, Object> values = new ConcurrentHashMap<>();

    protected PropertyStore(Map<String, Object> properties) { values.putAll(properties); }

    /** The values of properties that are not set. */
    protected abstract Map<String, Object> defaults();

    /** Sets a property. Null restores its default. */
    protected final void put(String name, Object value) {
        if (value == null) {
            values.remove(name);
        } else {
            values.put(name, value);
        }
    }

    /** The properties that are set, sorted by name. */
    protected final Map<String, Object> explicit() { return new TreeMap<>(values); }

    protected final Object value(String name) {
        Object value = values.get(name);
        return value != null ? value : defaults().get(name);
    }

    protected final String text(String name) { return Objects.toString(value(name), null); }

    /** For getters that declare no exception. */
    protected final int number(String name) { return Failures.callUnchecked(() -> getIntProperty(name)); }

    protected final boolean flag(String name) {
        String text = Objects.toString(text(name), "").trim();
        return Boolean.parseBoolean(text) || "1".equals(text) || "yes".equalsIgnoreCase(text);
    }

    @Override
    public long getLongProperty(String name) throws JMSException {
        Object value = value(name);
        if (value instanceof Number) {
            return ((Number) value).longValue();
        }
        try {
            return value == null ? 0 : Long.parseLong(value.toString().trim());
        } catch (NumberFormatException invalid) {
            throw Failures.of(CMQC.MQRC_OPTIONS_ERROR, "the property " + name + " is '" + value + "': set it to a number", invalid);
        }
    }

    @Override
    public int getIntProperty(String name) throws JMSException {
        long value = getLongProperty(name);
        if (value != (int) value) {
            throw Failures.of(CMQC.MQRC_OPTIONS_ERROR, "the property " + name + " is " + value + ": set it to a 32-bit number");
        }
        return (int) value;
    }

    @Override public Object getObjectProperty(String name) throws JMSException { return value(name); }
    @Override public String getStringProperty(String name) throws JMSException { return text(name); }
    @Override public boolean getBooleanProperty(String name) throws JMSException { return flag(name); }
    @Override public boolean propertyExists(String name) throws JMSException { return value(name) != null; }
    @Override public void setObjectProperty(String name, Object value) throws JMSException { put(name, value); }
    @Override public void setStringProperty(String name, String value) throws JMSException { put(name, value); }
    @Override public void setIntProperty(String name, int value) throws JMSException { put(name, value); }
    @Override public void setLongProperty(String name, long value) throws JMSException { put(name, value); }
    @Override public void setBooleanProperty(String name, boolean value) throws JMSException { put(name, value); }
    @Override public void setBatchProperties(Map<String, Object> properties) throws JMSException { properties.forEach(this::put); }
    @Override public Reference getReference() throws NamingException { return ReferenceFactory.reference(this); }
}
