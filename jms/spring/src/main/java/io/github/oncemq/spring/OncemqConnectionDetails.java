package io.github.oncemq.spring;

import org.springframework.boot.autoconfigure.service.connection.ConnectionDetails;
import org.springframework.boot.ssl.SslBundle;

/** Says how to reach the broker. A bean of this type replaces oncemq.url, the user, the password and the SSL bundle. */
public interface OncemqConnectionDetails extends ConnectionDetails {
    /** Returns the addresses of the nodes, in any form that oncemq.url takes. */
    String getUrl();

    /** Returns the user, or null for none. */
    default String getUser() {
        return null;
    }

    /** Returns the password, or null for none. */
    default String getPassword() {
        return null;
    }

    /** Returns the bundle for TLS, or null for none. Each connect calls it again, so a renewed certificate applies. */
    default SslBundle getSslBundle() {
        return null;
    }
}
