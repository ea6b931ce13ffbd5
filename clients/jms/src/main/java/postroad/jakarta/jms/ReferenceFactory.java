package postroad.jakarta.jms;

import com.ibm.mq.jakarta.jms.MQDestination;
import com.ibm.msg.client.jakarta.wmq.WMQConstants;
import java.util.Collections;
import java.util.Hashtable;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Supplier;
import javax.naming.Context;
import javax.naming.Name;
import javax.naming.NamingException;
import javax.naming.RefAddr;
import javax.naming.Reference;
import javax.naming.StringRefAddr;
import javax.naming.spi.ObjectFactory;

/** Converts between JNDI references and connection factories or destinations. */
public abstract class ReferenceFactory implements ObjectFactory {
    private final Supplier<PropertyStore> constructor;

    protected ReferenceFactory(Supplier<PropertyStore> constructor) { this.constructor = constructor; }

    @Override
    public Object getObjectInstance(Object object, Name name, Context context, Hashtable<?, ?> environment) {
        if (!(object instanceof Reference)) {
            return null;
        }
        PropertyStore created = constructor.get();
        List<RefAddr> addresses = Collections.list(((Reference) object).getAll());
        boolean hasLongNames = addresses.stream().anyMatch(address -> address.getType().equals("XMSC_ADMIN_OBJECT_TYPE"));
        for (RefAddr address : addresses) {
            String property = longName(address.getType(), created);
            Object value = address.getContent();
            // IBM's tool writes these for properties that are not set.
            boolean isUnset = value == null || value.equals("") || property.equals(WMQConstants.WMQ_CCDTURL) && value.equals("null")
                    || property.equals(WMQConstants.WMQ_CONNECTION_NAME_LIST) && value.equals("localhost(1414)");
            if (!isUnset && (Property.all().containsKey(property) || !isRedundant(property, value, hasLongNames))) {
                created.put(property, value);
            }
        }
        return created;
    }

    /** Two short names mean different properties for a factory and a destination. */
    private static String longName(String name, PropertyStore object) {
        if (object instanceof MQDestination) {
            return Property.longName(name);
        }
        return name.equals("CCS") ? WMQConstants.WMQ_QMGR_CCSID : name.equals("DESC") ? WMQConstants.WMQ_CF_DESCRIPTION : Property.longName(name);
    }

    /**
     * Whether an unknown address can be dropped. IBM's tool writes every property of its release, also those that are off,
     * and it writes those of a factory under both the short and the long name.
     */
    private static boolean isRedundant(String name, Object value, boolean hasLongNames) {
        return Property.isOff(value) || hasLongNames && name.matches("[A-Z]+");
    }

    /** A reference with all properties but the secrets, which do not belong in a directory. */
    static Reference reference(PropertyStore object) throws NamingException {
        Class<?> type = object.getClass();
        while (!type.getName().startsWith("com.ibm.mq.")) {
            type = type.getSuperclass();
        }
        Reference reference = new Reference(type.getName(), type.getName() + "Factory", null);
        for (Map.Entry<String, Object> property : object.explicit().entrySet()) {
            Object value = property.getValue();
            if (!(value instanceof String || value instanceof Number || value instanceof Boolean)) {
                throw new NamingException("the property " + property.getKey() + " is an object: set it after the lookup");
            }
            if (!Set.of(WMQConstants.PASSWORD, WMQConstants.TOKEN_CLIENT_SECRET).contains(property.getKey())) {
                reference.add(new StringRefAddr(property.getKey(), value.toString()));
            }
        }
        return reference;
    }
}
