import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Runs the commands on standard input, and answers each with "ok". Kafka's own tools start a JVM for each one.
 *
 * <pre>
 * create TOPIC PARTITIONS
 * send TOPIC PARTITION COUNT
 * commit TOPIC PARTITION GROUP OFFSET
 * </pre>
 */
class KafkaShell {
  public static void main(String[] arguments) throws Exception {
    Map<String, Object> config = Map.of("bootstrap.servers", "127.0.0.1:9092");
    var text = new StringSerializer();
    try (var admin = Admin.create(config); var producer = new KafkaProducer<>(config, text, text)) {
      for (var input = new Scanner(System.in); input.hasNext(); System.out.println("ok")) {
        String command = input.next(), topic = input.next();
        int number = input.nextInt();
        switch (command) {
          case "create" -> admin.createTopics(List.of(new NewTopic(topic, number, (short) 1))).all().get();
          case "send" -> {
            for (int count = input.nextInt(); count > 0; count--) {
              producer.send(new ProducerRecord<>(topic, number, "", "work")).get();
            }
          }
          case "commit" -> admin.alterConsumerGroupOffsets(
              input.next(), Map.of(new TopicPartition(topic, number), new OffsetAndMetadata(input.nextLong()))).all().get();
          default -> throw new IllegalArgumentException(command);
        }
      }
    }
  }
}
