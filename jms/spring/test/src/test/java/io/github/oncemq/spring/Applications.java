package io.github.oncemq.spring;

import java.util.ArrayList;
import java.util.List;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.AutoConfigurations;
import org.springframework.boot.context.annotation.ImportCandidates;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.util.ClassUtils;

/** Small applications, which start quickly because they have only some of Boot's auto-configuration. */
final class Applications {
    private static final String JMS = "Oncemq|Jms|JmsHealthContributor|Ssl|Lifecycle|PropertyPlaceholder";
    private static final String JDBC =
            "OncemqDatabase|DataSource|DataSourceTransactionManager|JdbcTemplate|Transaction(ManagerCustomization)?";

    private Applications() {}

    static ApplicationContextRunner withJms(String url) {
        return with(JMS, url);
    }

    static ApplicationContextRunner withJson(String url) {
        return with(JMS + "|Jackson", url);
    }

    static ApplicationContextRunner withDatabase(String url) {
        return with(JMS + "|" + JDBC, url);
    }

    static ApplicationContextRunner withJpa(String url) {
        return with(JMS + "|" + JDBC + "|HibernateJpa", url);
    }

    /** It finds the classes by their simple names, which Boot 4 has kept. */
    private static ApplicationContextRunner with(String names, String url) {
        List<Class<?>> classes = new ArrayList<>();
        for (String name : ImportCandidates.load(AutoConfiguration.class, null)) {
            if (name.matches(".*\\.(" + names + ")AutoConfiguration")) {
                classes.add(ClassUtils.resolveClassName(name, null));
            }
        }
        return new ApplicationContextRunner()
                .withConfiguration(AutoConfigurations.of(classes.toArray(new Class<?>[0])))
                .withPropertyValues("oncemq.url=" + url, "spring.jms.template.receive-timeout=2m",
                        "spring.jms.listener.receive-timeout=200ms");
    }
}
