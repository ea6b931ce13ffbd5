package postroad.jakarta.jms;

import java.io.IOException;
import java.net.InetAddress;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import java.util.function.ToIntFunction;

/** The weighted draw of channels. The MQI library has the same arithmetic, so that all clients of a host prefer the same channel (MQI-2). */
final class ChannelOrder {
    /** The seed for the affinity `preferred`. */
    static final long HOST_SEED = hostSeed();

    private ChannelOrder() {}

    /** The channels in the order of a draw without replacement. The generator is SplitMix64. All weights must be positive. */
    static <T> List<T> draw(List<T> channels, ToIntFunction<T> weight, long seed) {
        List<T> left = new ArrayList<>(channels);
        List<T> order = new ArrayList<>();
        long state = seed;
        while (!left.isEmpty()) {
            state += 0x9e3779b97f4a7c15L;
            long mixed = (state ^ state >>> 30) * 0xbf58476d1ce4e5b9L;
            mixed = (mixed ^ mixed >>> 27) * 0x94d049bb133111ebL;
            long draw = Long.remainderUnsigned(mixed ^ mixed >>> 31, left.stream().mapToInt(weight).sum());
            int index = 0;
            while (draw >= weight.applyAsInt(left.get(index))) {
                draw -= weight.applyAsInt(left.get(index++));
            }
            order.add(left.remove(index));
        }
        return order;
    }

    /** The 64-bit FNV-1a hash of a host name. */
    static long seed(String host) {
        long hash = 0xcbf29ce484222325L;
        for (byte next : host.getBytes(StandardCharsets.UTF_8)) {
            hash = (hash ^ next & 0xff) * 0x100000001b3L;
        }
        return hash;
    }

    private static long hostSeed() {
        // `getLocalHost` needs a name lookup, which can be slow or fail.
        Path kernel = Path.of("/proc/sys/kernel/hostname");
        try {
            return seed(Files.isReadable(kernel) ? Files.readAllLines(kernel).get(0) : InetAddress.getLocalHost().getHostName());
        } catch (IOException unknown) {
            System.getLogger(ChannelOrder.class.getName())
                    .log(System.Logger.Level.WARNING, "the host name is unknown, so this process draws its own order of channels", unknown);
            return new Random().nextLong();
        }
    }
}
