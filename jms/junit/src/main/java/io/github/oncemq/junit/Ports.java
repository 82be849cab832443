package io.github.oncemq.junit;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.DatagramSocket;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.ThreadLocalRandom;

/**
 * Chooses ports that stay free while a node is killed. They lie below those of outgoing connections, and a UDP socket
 * on each keeps the clusters of other tests away. The garbage collector closes those sockets with this object.
 */
final class Ports {
    private static final String HOST = "127.0.0.1";
    private static final int LOWEST = 10_000;
    private static final int FIRST_EPHEMERAL = 32_768;
    private static final int ATTEMPTS = 100;

    private final List<DatagramSocket> claims = new ArrayList<>();

    /** Returns an unused host:port. */
    String claim() {
        IOException last = null;
        for (int i = 0; i < ATTEMPTS; i++) {
            int port = ThreadLocalRandom.current().nextInt(LOWEST, FIRST_EPHEMERAL);
            try {
                InetAddress host = InetAddress.getByName(HOST);
                claims.add(new DatagramSocket(port, host)); // first, or the probe could make another's node fail
                new ServerSocket(port, 1, host).close();
                return HOST + ":" + port;
            } catch (IOException e) {
                last = e;
            }
        }
        throw new UncheckedIOException("found no free port on " + HOST, last);
    }
}
