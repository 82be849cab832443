package io.github.oncemq.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.oncemq.junit.OncemqCluster;
import jakarta.jms.ConnectionFactory;
import org.apache.camel.CamelContext;
import org.apache.camel.builder.RouteBuilder;
import org.apache.camel.component.jms.JmsComponent;
import org.apache.camel.impl.DefaultCamelContext;
import org.apache.qpid.jms.message.JmsMessage;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.context.event.ApplicationStartedEvent;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.context.annotation.Bean;
import org.springframework.jms.core.JmsTemplate;

/** Tests Camel's routes on the starter's factory. */
@Tag("long")
class CamelTest {
    @RegisterExtension
    static final OncemqCluster CLUSTER = new OncemqCluster(1);

    private final ApplicationContextRunner application =
            Applications.withJms(CLUSTER.uri()).withUserConfiguration(Routes.class);

    /** One route has Camel's defaults, and one is transacted. */
    static class Routes {
        @Bean(initMethod = "start")
        CamelContext camel(ConnectionFactory broker) throws Exception {
            var camel = new DefaultCamelContext();
            camel.addComponent("jms", JmsComponent.jmsComponent(broker));
            RouteBuilder.addRoutes(camel, routes -> {
                routes.from("jms:notes").routeId("hasty").to("jms:archive");
                routes.from("jms:orders?transacted=true").routeId("splitter")
                        .split(routes.body().tokenize(",")).to("jms:lines");
            });
            return camel;
        }
    }

    @Test
    void onlyARouteWithoutATransactionIsAFault() {
        application.run(context -> {
            var started = new ApplicationStartedEvent(
                    new SpringApplication(), new String[0], context.getSourceApplicationContext(), null);
            assertThatThrownBy(() -> context.publishEvent(started))
                    .hasMessageContaining("acknowledgement:hasty").hasMessageNotContaining("splitter");
        });
    }

    @Test
    void splitMessageWithAnInventedIdKeepsItsParts() {
        application.run(context -> {
            context.getBean(JmsTemplate.class).convertAndSend("orders", "pears,plums,figs", message -> {
                message.setStringProperty("_AMQ_DUPL_ID", "a");
                ((JmsMessage) message).getFacade().setTracingAnnotation("x-opt-oncemq-invented-id", "a");
                return message;
            });
            Nodes.await(() -> CLUSTER.depth("orders") == 0);
            assertThat(CLUSTER.depth("lines")).isEqualTo(3);
        });
    }
}
