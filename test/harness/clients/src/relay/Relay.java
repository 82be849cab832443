import java.net.URI;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.event.EventListener;
import org.springframework.messaging.handler.annotation.Header;
import org.springframework.messaging.handler.annotation.MessageMapping;
import org.springframework.messaging.simp.SimpMessageHeaderAccessor;
import org.springframework.messaging.simp.SimpMessagingTemplate;
import org.springframework.messaging.simp.broker.BrokerAvailabilityEvent;
import org.springframework.messaging.simp.config.MessageBrokerRegistry;
import org.springframework.stereotype.Controller;
import org.springframework.web.socket.config.annotation.EnableWebSocketMessageBroker;
import org.springframework.web.socket.config.annotation.StompEndpointRegistry;
import org.springframework.web.socket.config.annotation.WebSocketMessageBrokerConfigurer;

/**
 * A web application that relays its browsers to the broker at the URL in the property "broker". It prints
 * "available true" once it has reached the broker.
 */
@Controller
@Configuration(proxyBeanMethods = false)
@EnableAutoConfiguration
@EnableWebSocketMessageBroker
public final class Relay implements WebSocketMessageBrokerConfigurer {
    private final ApplicationContext context;

    Relay(ApplicationContext context) {
        this.context = context;
    }

    /** Runs the application with Spring Boot's arguments. */
    public static void main(String[] args) {
        SpringApplication.run(Relay.class, args);
    }

    @Override
    public void registerStompEndpoints(StompEndpointRegistry registry) {
        registry.addEndpoint("/stomp");
    }

    @Override
    public void configureMessageBroker(MessageBrokerRegistry registry) {
        URI broker = URI.create(System.getProperty("broker"));
        registry.setApplicationDestinationPrefixes("/app");
        registry.enableStompBrokerRelay("/queue", "/topic")
            .setRelayHost(broker.getHost()).setRelayPort(broker.getPort());
    }

    @EventListener
    void report(BrokerAvailabilityEvent event) {
        System.out.println("available " + event.isBrokerAvailable());
    }

    /** Sends a text back to its browser, and also to a destination to which no browser subscribes. */
    @MessageMapping("/echo")
    void echo(String text, @Header("simpSessionId") String session) {
        for (String destination : new String[] {"/queue/unread", "/queue/replies"}) {
            SimpMessageHeaderAccessor headers = SimpMessageHeaderAccessor.create();
            headers.setSessionId(session);
            headers.setNativeHeader("x-expires", "2000");
            headers.setLeaveMutable(true);
            context.getBean(SimpMessagingTemplate.class)
                .convertAndSendToUser(session, destination, text, headers.getMessageHeaders());
        }
    }
}
