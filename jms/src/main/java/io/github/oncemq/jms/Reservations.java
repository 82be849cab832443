package io.github.oncemq.jms;

import java.net.URI;
import java.net.URISyntaxException;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Predicate;
import org.apache.qpid.jms.util.URISupport;
import org.apache.qpid.proton.amqp.Symbol;

/**
 * Keeps an outbox's row for the relays that have the broker and the login of one factory. A reservation is a list: the
 * login that a node has confirmed, as USER@CLUSTER or else "", and the factory's names, as USER@HOST:PORT. The names
 * count only without a login, because a cluster has many, and one can mean another cluster on another host. Safe for
 * use by several threads.
 */
final class Reservations {
    static final Symbol ANNOTATION = Symbol.valueOf("x-opt-oncemq-reserved");
    static final String LOGIN = "oncemq:login";

    /** For this long, a relay leaves another's row as it is. Then it blocks it, so that later rows get their turn. */
    private static final long PATIENCE_MILLIS = 5000;

    private final OncemqConnectionFactory factory;
    /** There are several if the cluster was replaced while the program ran. */
    private final Set<Object> logins = ConcurrentHashMap.newKeySet();
    private volatile String login = "";
    private volatile List<String> names; // null until the first use, when the factory is configured

    Reservations(OncemqConnectionFactory factory) {
        this.factory = factory;
    }

    /** Takes the properties of a node's open frame. Those of v0.10.0 have no login. */
    void noteLogin(Map<Symbol, Object> properties) {
        Object confirmed = properties == null ? null : properties.get(Symbol.valueOf(LOGIN));
        if (confirmed != null) {
            logins.add(confirmed);
            login = confirmed.toString();
        }
    }

    List<String> create() {
        List<String> reservation = new ArrayList<>(names());
        reservation.add(0, login);
        return reservation;
    }

    private List<String> names() {
        if (names == null) {
            String user = factory.getUsername() == null ? "" : factory.getUsername() + "@";
            List<String> found = new ArrayList<>();
            for (URI node : nodesOf(factory.uri())) {
                found.add(user + String.valueOf(node.getAuthority()).toLowerCase(Locale.ROOT));
            }
            names = found;
        }
        return names;
    }

    private static List<URI> nodesOf(URI uri) {
        try {
            return uri.isOpaque() ? URISupport.parseComposite(uri).getComponents() : List.of(uri);
        } catch (URISyntaxException e) {
            throw new IllegalArgumentException("the factory's URI is wrong: " + e.getReason());
        }
    }

    /** Returns a batch without the rows that stay as they are, and blocks the others that are not for this relay. */
    List<OutboxRow> sort(List<OutboxRow> batch, Predicate<String> adopts) {
        List<OutboxRow> kept = new ArrayList<>();
        Set<Long> leftGroups = new HashSet<>();
        for (OutboxRow row : batch) {
            List<String> wanted = row.reservation;
            if (wanted != null && !isOurs(wanted) && !adopts.test(wanted.get(1))) {
                if (isOtherCluster(wanted.get(0))) {
                    row.order = ~row.order; // a group of that name is another one there, so ours need not wait
                }
                if (row.ageMillis < PATIENCE_MILLIS) {
                    leftGroups.add(row.order);
                }
                row.block(OutboxRow.Fate.REFUSED, "it is for another broker or login: start its application. Only if "
                        + "that is gone for good, send it here by adding other-broker:" + wanted.get(1)
                        + " to oncemq.accept");
            }
            if (!leftGroups.contains(row.order)) {
                kept.add(row);
            }
        }
        return kept;
    }

    private boolean isOurs(List<String> wanted) {
        boolean areKnown = !wanted.get(0).isEmpty() && !login.isEmpty();
        return areKnown ? logins.contains(wanted.get(0)) : !Collections.disjoint(wanted, names());
    }

    private boolean isOtherCluster(String other) {
        return !other.isEmpty() && !login.isEmpty() && !login.endsWith(other.substring(other.lastIndexOf('@') + 1));
    }
}
