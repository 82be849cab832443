package io.github.oncemq.spring;

import javax.sql.DataSource;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.boot.jdbc.metadata.DataSourcePoolMetadata;
import org.springframework.boot.jdbc.metadata.DataSourcePoolMetadataProvider;
import org.springframework.util.ClassUtils;

/** Asks Boot how many connections a pool may have. */
final class PoolSize {
    private PoolSize() {}

    /** Returns Integer.MAX_VALUE if Boot does not know the pool, or if that has no limit. */
    static int of(DataSource database, BeanFactory beans) {
        // In Boot 4, an application with its own DataSource can lack that module.
        if (ClassUtils.isPresent("org.springframework.boot.jdbc.metadata.DataSourcePoolMetadata", null)) {
            for (var provider : beans.getBeanProvider(DataSourcePoolMetadataProvider.class)) {
                DataSourcePoolMetadata pool = provider.getDataSourcePoolMetadata(database);
                if (pool != null && pool.getMax() != null && pool.getMax() > 0) {
                    return pool.getMax();
                }
            }
        }
        return Integer.MAX_VALUE;
    }
}
