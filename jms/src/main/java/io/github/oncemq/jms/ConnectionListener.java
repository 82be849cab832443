package io.github.oncemq.jms;

import java.util.List;

/** Is told what happens to connections; of one connection in order. It must not block. An address is host:port. */
public interface ConnectionListener {
    /** A connection is there, for the first time or again. */
    default void connected(String address) {}

    /** It is lost; for good unless {@link #reconnecting()} follows. */
    default void lost(String address) {}

    /** Qpid JMS tries the nodes by turns. Once for each loss: it doesn't tell of each try. */
    default void reconnecting() {}

    /** The node of a new connection names other members than the one before. The list has all of them, sorted, and can't be changed. */
    default void addressesChanged(List<String> addresses) {}
}
