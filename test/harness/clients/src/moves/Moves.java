import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.File;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.util.Map;

/**
 * Runs old brokers and JMS programs for the test of whole moves. It prints "ready" and its address.
 *
 * <p>Each connection owns one broker. A request is a line of JSON, and its answer has a "result" or an "error".
 */
public final class Moves {
    private static final ObjectMapper JSON = new ObjectMapper();

    private final Steps steps = new Steps();
    private OldBroker broker;

    private Moves() {
    }

    /** Serves until it is killed. */
    public static void main(String[] args) throws IOException {
        try (ServerSocket listener = new ServerSocket(0, 0, InetAddress.getLoopbackAddress())) {
            System.out.println("ready 127.0.0.1:" + listener.getLocalPort());
            while (true) {
                Socket socket = listener.accept();
                new Thread(() -> new Moves().serve(socket)).start();
            }
        }
    }

    private void serve(Socket socket) {
        try (socket) {
            var in = new BufferedReader(new InputStreamReader(socket.getInputStream(), StandardCharsets.UTF_8));
            for (String line = in.readLine(); line != null; line = in.readLine()) {
                socket.getOutputStream().write(JSON.writeValueAsBytes(answer(JSON.readTree(line))));
            }
        } catch (IOException e) {
            e.printStackTrace();
        }
    }

    private Map<String, Object> answer(JsonNode request) {
        try {
            return Map.of("result", switch (request.path("Verb").asText()) {
                case "start" -> start(request);
                case "queues" -> broker.queues();
                case "count" -> broker.count(request.at("/From/Name").asText(),
                    request.at("/From/Selector").textValue());
                case "allow-redelivery" -> ((OldArtemis) broker).allowRedelivery();
                case "roll-back-stomp" -> ((OldArtemis) broker).rollBackStomp();
                case "stop" -> stop();
                default -> steps.run(request);
            });
        } catch (Exception e) {
            return Map.of("error", e.toString());
        }
    }

    private Object start(JsonNode request) throws Exception {
        String xml = request.path("XML").asText();
        File directory = new File(request.path("Directory").asText());
        boolean artemis = request.path("Broker").asText().equals("artemis");
        broker = artemis ? new OldArtemis(xml, directory) : new OldClassic(xml, directory);
        return broker.ports();
    }

    private Object stop() throws Exception {
        steps.close();
        broker.stop();
        return true;
    }
}
