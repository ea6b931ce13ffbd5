package postroad.interop;

import java.io.IOException;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;

/**
 * The messaging provider under the tests of the specification: one broker for all of them, started by the first. The
 * environment variable JMS_URL names another one that runs already.
 */
final class Provider implements BeforeAllCallback, BeforeEachCallback {
    private static volatile String address = System.getenv("JMS_URL");

    /** Ends with the last test. */
    private record Own(Broker broker) implements AutoCloseable {
        static Own start() {
            try {
                return new Own(new Broker());
            } catch (Exception failed) {
                throw new IllegalStateException("the broker did not start", failed);
            }
        }

        @Override
        public void close() throws IOException {
            try {
                broker.end();
            } catch (InterruptedException interrupted) {
                Thread.currentThread().interrupt();
            }
        }
    }

    /** Where clients connect, without options. */
    static String address() {
        return address;
    }

    @Override
    public void beforeAll(ExtensionContext context) {
        if (System.getenv("JMS_URL") == null) {
            ExtensionContext.Store all = context.getRoot().getStore(ExtensionContext.Namespace.GLOBAL);
            address = all.computeIfAbsent(Own.class, key -> Own.start(), Own.class).broker().address();
        }
    }

    @Override
    public void beforeEach(ExtensionContext context) {
        if (!context.getRequiredTestMethod().isAnnotationPresent(Clause.class)) {
            throw new AssertionError("the test says no clause of the specification that it proves");
        }
    }
}
