package io.github.oncemq.spring;

import java.time.Duration;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;
import org.springframework.context.SmartLifecycle;
import org.springframework.scheduling.concurrent.CustomizableThreadFactory;
import org.springframework.scheduling.support.TaskUtils;

/** Work that a thread of its own does at the application's start, and then after each pause. */
abstract class PeriodicTask implements SmartLifecycle {
    private final String name;
    private final Duration pause;
    private volatile ScheduledExecutorService executor; // null while it is stopped

    PeriodicTask(String name, Duration pause) {
        this.name = name;
        this.pause = pause;
    }

    /** Does the work. An exception is logged, and the next run still takes place. */
    abstract void runOnce();

    @Override
    public synchronized void start() {
        CustomizableThreadFactory threads = new CustomizableThreadFactory(name + "-");
        threads.setDaemon(true);
        executor = Executors.newSingleThreadScheduledExecutor(threads);
        Runnable task = TaskUtils.decorateTaskWithErrorHandler(this::runOnce, null, true);
        executor.scheduleWithFixedDelay(task, 0, pause.toMillis(), TimeUnit.MILLISECONDS);
    }

    @Override
    public synchronized void stop() {
        ScheduledExecutorService running = executor;
        executor = null;
        if (running != null) {
            running.shutdownNow();
        }
    }

    @Override
    public boolean isRunning() {
        return executor != null;
    }

    /** Starts before the web server and the listeners, and stops after them. */
    @Override
    public int getPhase() {
        return 0;
    }
}
