import jakarta.jms.Session;
import org.apache.activemq.ActiveMQConnectionFactory;
import org.apache.activemq.broker.BrokerService;

/** Runs a broker with seven messages in the queue `orders`. */
class ActiveMq {
    public static void main(String[] arguments) throws Exception {
        var broker = new BrokerService();
        broker.setBrokerName("shop");
        broker.setPersistent(false);
        broker.getManagementContext().setCreateConnector(false);
        broker.start();
        var connection = new ActiveMQConnectionFactory("vm://shop").createConnection();
        var session = connection.createSession(false, Session.AUTO_ACKNOWLEDGE);
        var producer = session.createProducer(session.createQueue("orders"));
        for (int number = 0; number < 7; number++) {
            producer.send(session.createTextMessage("work"));
        }
        broker.waitUntilStopped();
    }
}
