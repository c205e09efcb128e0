import java.util.*;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringSerializer;

/** Ends the transaction of the last run, and leaves one with three mails open. The group "eager" commits offset 12. */
class OpenTransaction {
  public static void main(String[] arguments) throws Exception {
    Map<String, Object> config =
        Map.of("bootstrap.servers", arguments[0], "transactional.id", "mailer", "transaction.timeout.ms", 600_000);
    var text = new StringSerializer();
    var producer = new KafkaProducer<>(config, text, text);
    producer.initTransactions();
    producer.beginTransaction();
    for (int i = 0; i < 3; i++) {
      producer.send(new ProducerRecord<>("mails", 0, "", "work")).get();
    }
    try (var admin = Admin.create(config)) {
      admin.alterConsumerGroupOffsets("eager", Map.of(new TopicPartition("mails", 0), new OffsetAndMetadata(12))).all().get();
    }
    // Closing the producer would abort the transaction.
    System.exit(0);
  }
}
