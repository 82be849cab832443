package io.github.oncemq.spring;

import io.github.oncemq.jms.OutboxStatus;
import io.micrometer.core.instrument.Gauge;
import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.core.instrument.binder.MeterBinder;
import java.util.Optional;
import java.util.function.Function;
import java.util.function.Supplier;

/** The outbox's gauges. They are NaN while its table cannot be read. */
final class OutboxMetrics implements MeterBinder {
    private final Supplier<Optional<OutboxStatus>> status;

    OutboxMetrics(Supplier<Optional<OutboxStatus>> status) {
        this.status = status;
    }

    @Override
    public void bindTo(MeterRegistry registry) {
        gauge("oncemq.outbox.waiting", OutboxStatus::getRows)
                .description("Rows that wait in the outbox, including blocked ones").register(registry);
        gauge("oncemq.outbox.blocked", OutboxStatus::getBlockedRows)
                .description("Rows that the broker refuses or holds back, and the later ones of their groups")
                .register(registry);
        gauge("oncemq.outbox.age", known -> known.getOldestAge().toMillis() / 1000.0)
                .description("Age of the outbox's oldest row").baseUnit("seconds").register(registry);
    }

    private Gauge.Builder<Supplier<Number>> gauge(String name, Function<OutboxStatus, Number> value) {
        return Gauge.builder(name, () -> status.get().map(value).orElse(Double.NaN));
    }
}
