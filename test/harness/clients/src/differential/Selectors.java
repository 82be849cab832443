/**
 * Generates valid selectors over the properties that {@link Messages} sets. Any of those can be missing. A condition
 * on a property first checks that it is there, because Open MQ does not follow JMS's logic of unknown values.
 */
final class Selectors {
    private Selectors() {
    }

    /** Returns a selector. The names are those of JMS or of Artemis's core API. */
    static String generate(Dice dice, boolean core) {
        return condition(dice, core, dice.below(3));
    }

    /** Returns null, or a selector that also matches the markers of {@link Messages#receive}. */
    static String forConsumer(Dice dice) {
        return dice.percent(65) ? null : "marker = TRUE OR (" + generate(dice, false) + ")";
    }

    /** Returns a text that no broker takes for a selector. */
    static String invalid(Dice dice) {
        return dice.of("size >", "(size = 1", "color = 'red", "size = = 1", "AND");
    }

    private static String condition(Dice dice, boolean core, int depth) {
        if (depth == 0) {
            return predicate(dice, core);
        } else if (dice.percent(20)) {
            return "NOT (" + condition(dice, core, depth - 1) + ")";
        }
        return "(" + condition(dice, core, depth - 1) + dice.of(" AND ", " OR ", " or ")
            + condition(dice, core, depth - 1) + ")";
    }

    private static String predicate(Dice dice, boolean core) {
        String not = dice.of("", "", " NOT");
        return switch (dice.below(9)) {
            case 0, 1 -> "(size IS NOT NULL AND weight IS NOT NULL AND " + number(dice)
                + dice.of(" = ", " <> ", " < ", " <= ", " > ", " >= ") + dice.of("2", "5", "2.5") + ")";
            case 2 -> present("size", not + " BETWEEN 2 AND " + dice.below(9));
            case 3 -> present("color", dice.of(" = ", " <> ") + dice.of("'red'", "'it''s'", "''"));
            case 4 -> present("color", not + " IN ('red', " + dice.of("'green')", "'r_d', 'RED')"));
            case 5 -> present("color", not + " LIKE " + dice.of("'r%'", "'r_d'", "'%e%'", "'r!_d' ESCAPE '!'", "'%'"));
            case 6 -> dice.of("color", "size", "absent") + " IS" + not + " NULL";
            case 7 -> present("urgent", dice.of(" = TRUE", " = FALSE", " <> TRUE"));
            default -> core ? dice.of("AMQPriority > 4", "AMQDurable = 'DURABLE'", "AMQExpiration = 0")
                : dice.of("JMSPriority > 4", "JMSDeliveryMode = 'PERSISTENT'",
                    present("JMSTimestamp", " > 1000"), present("JMSType", " = 'order'"),
                    present("JMSCorrelationID", " = 'request'"), present("JMSXGroupID", " LIKE 'g%'"));
        };
    }

    private static String present(String name, String condition) {
        return "(" + name + " IS NOT NULL AND " + name + condition + ")";
    }

    private static String number(Dice dice) {
        return dice.of("size", "size", "n", "weight", "size + 1", "size * weight", "n - size", "-n + 7", "n / 2.0");
    }
}
