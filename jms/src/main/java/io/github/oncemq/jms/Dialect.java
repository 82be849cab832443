package io.github.oncemq.jms;

import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/** The forms of SQL in which the inbox and the outbox can speak. */
enum Dialect {
    POSTGRESQL(Map.of(
            "key", "TEXT COLLATE \"C\"",
            "to disk", "+ CASE WHEN " + Durability.WAIT_FOR_DISK + " THEN 0 END", // it follows a number
            "if new", "ON CONFLICT DO NOTHING",
            "now", "CAST(extract(epoch FROM statement_timestamp()) * 1000 AS BIGINT)")),
    /** Also that of MariaDB. It names indexes, because the statistics are wrong once many rows are blocked. */
    MYSQL(Map.of(
            "key", "VARBINARY(255)",
            "ignore", "IGNORE",
            "latest", "LOCK IN SHARE MODE", // without a lock, a query misses what was committed after its snapshot
            "now", "(TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(3)) DIV 1000)",
            "by address", "FORCE INDEX ({base}_blocked)",
            "by group", "FORCE INDEX ({base}_groups)",
            "by seq", "FORCE INDEX (PRIMARY)"));

    private static final Pattern WORD = Pattern.compile("\\{(?!table|base|index)([a-z ]+)}");

    private final Map<String, String> words;

    Dialect(Map<String, String> words) {
        this.words = words;
    }

    static Dialect of(String database) {
        if (database.equalsIgnoreCase("postgresql")) {
            return POSTGRESQL;
        }
        if (database.equalsIgnoreCase("mysql") || database.equalsIgnoreCase("mariadb")) {
            return MYSQL;
        }
        throw new IllegalArgumentException("the database is " + database + ": want postgresql, mysql or mariadb");
    }

    /** Replaces the words in braces. A word that only the other dialect has is left out. */
    String expand(String template, String table) {
        return WORD.matcher(template).replaceAll(word -> words.getOrDefault(word.group(1), ""))
                .replace("{table}", table)
                .replace("{base}", table.substring(table.indexOf('.') + 1))
                .replace("{index}", table.replace('.', '_'));
    }

    List<String> expand(List<String> templates, String table) {
        return templates.stream().map(template -> expand(template, table)).collect(Collectors.toList());
    }
}
