package io.github.oncemq.spring;

import java.net.URI;
import java.net.URISyntaxException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;

/** Turns oncemq.url into a failover URI of Qpid JMS. Its errors do not repeat options, which can have a password. */
final class FailoverUri {
    /** The prefix of a failover URI's options that apply to each node. */
    static final String NESTED = "failover.nested.";

    private static final String FAILOVER = "failover:";
    private static final Pattern SCHEME = Pattern.compile("amqp(ws)?s?");
    private static final Pattern OPTION = Pattern.compile("[?&]\\w+\\.[\\w.]+=[^&]*");
    private static final Pattern NODE_OPTION = Pattern.compile("(transport|amqp|provider)\\..*");

    private final List<URI> nodes = new ArrayList<>();
    private final List<String> options = new ArrayList<>();

    /** Reads a list of addresses with optional options, or a failover URI. It throws IllegalArgumentException. */
    FailoverUri(String url) {
        String text = url.strip();
        refuseUser(OPTION.matcher(text).replaceAll("")); // before a comma or a ? in its password can cut it off
        String list = text.split("\\?", 2)[0];
        String query = text.substring(list.length());
        if (text.startsWith(FAILOVER + "(") && text.contains(")")) {
            list = text.substring(FAILOVER.length() + 1, text.indexOf(')'));
            query = text.substring(text.indexOf(')') + 1);
        }
        for (String address : list.split(",")) {
            nodes.add(parse(address.strip()));
        }
        for (String option : query.replaceFirst("^\\?", "").split("&")) {
            if (!option.isEmpty()) {
                options.add(NODE_OPTION.matcher(option).matches() ? NESTED + option : option);
            }
        }
    }

    private static void refuseUser(String addresses) {
        if (addresses.contains("@")) {
            throw new IllegalArgumentException("oncemq.url has a user in it: set oncemq.user and oncemq.password");
        }
    }

    /** An address without a scheme has that of the first. */
    private URI parse(String address) {
        refuseUser(address);
        boolean isWhole = address.contains("://") || nodes.isEmpty();
        String whole = isWhole ? address : nodes.get(0).getScheme() + "://" + address;
        try {
            URI node = new URI(whole);
            if (node.getHost() == null || !SCHEME.matcher(String.valueOf(node.getScheme())).matches()) {
                throw new URISyntaxException(whole, "it is no AMQP address");
            }
            return node;
        } catch (URISyntaxException e) {
            throw new IllegalArgumentException("oncemq.url has the address \"" + address.split("\\?", 2)[0]
                    + "\": want amqp://HOST:PORT or amqps://HOST:PORT, with commas between several");
        }
    }

    boolean usesTlsOnly() {
        return nodes.stream().allMatch(node -> node.getScheme().matches("amqp(ws)?s"));
    }

    /** Returns the URI, with those of the default options that it does not set. */
    String with(Map<String, String> defaults) {
        List<String> all = new ArrayList<>(options);
        defaults.forEach((name, value) -> {
            if (!sets(name)) {
                all.add(name + "=" + value);
            }
        });
        List<String> addresses = nodes.stream().map(URI::toString).toList();
        return FAILOVER + "(" + String.join(",", addresses) + ")?" + String.join("&", all);
    }

    private boolean sets(String name) {
        String ownForm = name.replace(NESTED, "") + "=";
        return options.stream().anyMatch(option -> option.startsWith(name + "="))
                || nodes.stream().anyMatch(node -> String.valueOf(node.getQuery()).contains(ownForm));
    }
}
