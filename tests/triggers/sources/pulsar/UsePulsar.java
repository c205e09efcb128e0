import java.util.ArrayList;
import java.util.concurrent.TimeUnit;
import org.apache.pulsar.client.admin.PulsarAdmin;
import org.apache.pulsar.client.api.Consumer;
import org.apache.pulsar.client.api.PulsarClient;
import org.apache.pulsar.client.api.SubscriptionType;
import org.apache.pulsar.client.impl.auth.AuthenticationBasic;

/**
 * Gives the topic `jobs` a partition with four messages, and one with a batch of three. Each type of subscription gets a
 * consumer that acknowledges the first two messages and keeps the others. The argument is the URL of the admin API.
 */
class UsePulsar {
    public static void main(String[] arguments) throws Exception {
        var login = new AuthenticationBasic();
        login.configure("{\"userId\":\"neap\",\"password\":\"s3cret\"}");
        var admin = PulsarAdmin.builder().serviceHttpUrl(arguments[0]).authentication(login).build();
        admin.topics().createPartitionedTopic("jobs", 2);
        var client = PulsarClient.builder().serviceUrl(arguments[0]).authentication(login).build();
        var consumers = new ArrayList<Consumer<byte[]>>();
        for (var type : SubscriptionType.values()) {
            consumers.add(client.newConsumer().topic("jobs").subscriptionName(type + " workers").subscriptionType(type).subscribe());
        }
        var single = client.newProducer().topic("jobs-partition-0").enableBatching(false).create();
        for (int number = 0; number < 4; number++) {
            single.send(new byte[1]);
        }
        for (var consumer : consumers) {
            consumer.acknowledge(consumer.receive());
            consumer.acknowledge(consumer.receive());
        }
        var batching = client.newProducer().topic("jobs-partition-1").batchingMaxPublishDelay(1, TimeUnit.HOURS).create();
        for (int number = 0; number < 3; number++) {
            batching.sendAsync(new byte[1]);
        }
        batching.flush();
        Thread.currentThread().join();
    }
}
