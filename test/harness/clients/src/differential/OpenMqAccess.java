import com.sun.messaging.jmq.auth.jaas.MQGroup;
import com.sun.messaging.jmq.auth.jaas.MQUser;
import com.sun.messaging.jmq.jmsserver.auth.acl.JMQFileAccessControlModel;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.Properties;
import java.util.StringJoiner;
import javax.security.auth.Subject;

/**
 * Answers what Open MQ's own access control allows. Each line of input has the path of an access control file and then
 * questions, separated by tabs. A question is "USER GROUP connection TYPE" or "USER GROUP KIND OPERATION [NAME]". The
 * answer is "result" and the questions that are allowed, separated by tabs.
 */
public final class OpenMqAccess {
    private OpenMqAccess() {
    }

    /** Runs until the input ends. */
    public static void main(String[] args) throws IOException {
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            String[] fields = line.split("\t");
            JMQFileAccessControlModel model = load(Path.of(fields[0]));
            StringJoiner allowed = new StringJoiner("\t", "result ", "");
            for (int i = 1; i < fields.length; i++) {
                if (allows(model, fields[i].split(" "))) {
                    allowed.add(fields[i]);
                }
            }
            System.out.println(allowed);
        }
    }

    private static JMQFileAccessControlModel load(Path file) {
        Properties properties = new Properties();
        properties.setProperty("imq.authentication.type", "digest");
        properties.setProperty("imq.authentication.digest.user_repository", "file");
        properties.setProperty("imq.user_repository.file.userPrincipalClass", MQUser.class.getName());
        properties.setProperty("imq.user_repository.file.groupPrincipalClass", MQGroup.class.getName());
        properties.setProperty("imq.accesscontrol.file.dirpath", file.getParent().toString());
        properties.setProperty("imq.accesscontrol.file.filename", file.getFileName().toString());
        JMQFileAccessControlModel model = new JMQFileAccessControlModel();
        model.initialize("file", properties);
        return model;
    }

    private static boolean allows(JMQFileAccessControlModel model, String[] question) {
        MQUser user = new MQUser(question[0]);
        Subject subject = new Subject();
        subject.getPrincipals().add(user);
        subject.getPrincipals().add(new MQGroup(question[1]));
        try {
            if (question[2].equals("connection")) {
                model.checkConnectionPermission(user, "jms", question[3], subject);
            } else {
                model.checkDestinationPermission(user, "jms", "NORMAL", subject, question[3],
                    question.length > 4 ? question[4] : null, question[2]);
            }
            return true;
        } catch (SecurityException denied) {
            return false;
        }
    }
}
