package postroad.suite;

import static java.lang.constant.ConstantDescs.CD_String;
import static java.lang.constant.ConstantDescs.CD_int;
import static java.lang.constant.ConstantDescs.CD_void;

import java.lang.classfile.ClassFile;
import java.lang.classfile.ClassTransform;
import java.lang.classfile.CodeBuilder;
import java.lang.classfile.CodeElement;
import java.lang.classfile.CodeTransform;
import java.lang.classfile.MethodModel;
import java.lang.constant.ClassDesc;
import java.lang.constant.MethodTypeDesc;
import java.lang.instrument.ClassFileTransformer;
import java.lang.instrument.Instrumentation;
import java.lang.instrument.UnmodifiableClassException;
import java.net.InetAddress;
import java.security.ProtectionDomain;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Consumer;
import java.util.function.IntConsumer;

/**
 * ActiveMQ's tests name default ports and other hosts. Behind this fence they can listen nowhere, look up no name but localhost,
 * and call only the given ports of 127.0.0.1.
 *
 * <p>It is a Java agent, which puts a check at the start of the JDK's methods that all sockets and channels pass through. Those
 * methods call this class, so its jar is on the boot class path.
 */
public final class Fence {
    private static final ClassDesc FENCE = ClassDesc.of(Fence.class.getName());
    private static final ClassDesc ADDRESS = ClassDesc.of("java.net.InetAddress");

    private static final List<Guard> GUARDS = List.of(
            new Guard("sun.nio.ch.Net", "connect", "(Ljava/net/ProtocolFamily;Ljava/io/FileDescriptor;Ljava/net/InetAddress;I)",
                    code -> code.aload(2).iload(3).invokestatic(FENCE, "checkCall", MethodTypeDesc.of(CD_void, ADDRESS, CD_int))),
            new Guard("java.net.InetAddress", "getAllByName0", "(Ljava/lang/String;Z)",
                    code -> code.aload(0).invokestatic(FENCE, "checkLookup", MethodTypeDesc.of(CD_void, CD_String))),
            // The machine's own name can't be looked up either. ActiveMQ asks for it, and gets loopback.
            new Guard("java.net.InetAddress", "getLocalHost", "()",
                    code -> code.invokestatic(ADDRESS, "getLoopbackAddress", MethodTypeDesc.of(ADDRESS)).areturn()),
            Guard.refusing("java.net.InetAddress", "isReachable", "pings"),
            Guard.refusing("sun.nio.ch.Net", "bind", "listens"),
            Guard.refusing("sun.nio.ch.DatagramChannelImpl", "<init>", "uses datagrams or multicast"),
            Guard.refusing("sun.nio.ch.UnixDomainSockets", "socket", "uses a Unix socket"));

    private static Instrumentation instrumentation;
    private static volatile Set<Integer> ports = Set.of();
    private static volatile IntConsumer onCall;

    private Fence() {}

    /** The code that runs first in the methods with this name whose descriptors begin with `parameters`. */
    private record Guard(String owner, String method, String parameters, Consumer<CodeBuilder> check) implements CodeTransform {
        static Guard refusing(String owner, String method, String deed) {
            return new Guard(owner, method, "(", code -> code.ldc(deed).invokestatic(FENCE, "refuse", MethodTypeDesc.of(CD_void, CD_String)));
        }

        boolean covers(MethodModel candidate) {
            return candidate.code().isPresent()
                    && candidate.methodName().equalsString(method)
                    && candidate.methodType().stringValue().startsWith(parameters);
        }

        @Override
        public void atStart(CodeBuilder code) {
            check.accept(code);
        }

        @Override
        public void accept(CodeBuilder code, CodeElement element) {
            code.with(element);
        }
    }

    /** The JVM ignores a transformer's exceptions, so this one records the guards that it has placed. */
    private static final class Placer implements ClassFileTransformer {
        final Set<Guard> placed = ConcurrentHashMap.newKeySet();

        @Override
        public byte[] transform(ClassLoader loader, String name, Class<?> loaded, ProtectionDomain domain, byte[] bytes) {
            if (loaded == null) {
                return null;
            }
            // A guard that returns leaves dead code, whose table of local variables the JVM would reject.
            ClassFile files = ClassFile.of(ClassFile.DebugElementsOption.DROP_DEBUG);
            for (Guard guard : GUARDS) {
                if (guard.owner().equals(loaded.getName()) && files.parse(bytes).methods().stream().anyMatch(guard::covers)) {
                    bytes = files.transformClass(files.parse(bytes), ClassTransform.transformingMethodBodies(guard::covers, guard));
                    placed.add(guard);
                }
            }
            return bytes;
        }
    }

    public static void premain(String options, Instrumentation given) {
        instrumentation = given;
    }

    /** Raises the fence for the life of this JVM, or throws. `listener` gets the port of each call that it lets through. */
    public static void raise(Set<Integer> open, IntConsumer listener) throws ClassNotFoundException, UnmodifiableClassException {
        if (instrumentation == null) {
            throw new IllegalStateException("start Java with -javaagent:target/interop/activemq/fence.jar");
        }
        onCall = listener;
        ports = Set.copyOf(open);
        Placer placer = new Placer();
        instrumentation.addTransformer(placer, true);
        for (String owner : GUARDS.stream().map(Guard::owner).distinct().toList()) {
            instrumentation.retransformClasses(Class.forName(owner, false, null));
        }
        for (Guard guard : GUARDS) {
            if (!placer.placed.contains(guard)) {
                throw new IllegalStateException("can't guard " + guard.owner() + "." + guard.method() + " in this JDK");
            }
        }
    }

    public static void checkCall(InetAddress address, int port) {
        if (!address.getHostAddress().equals("127.0.0.1") || !ports.contains(port)) {
            refuse("calls " + address.getHostAddress() + ":" + port);
        }
        onCall.accept(port);
    }

    public static void checkLookup(String host) {
        if (!host.equals("localhost")) {
            refuse("looks up " + host);
        }
    }

    public static void refuse(String deed) {
        throw new SecurityException(deed);
    }
}
