import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringSerializer;

/** Fills the cluster at the given address. Each partition has ten messages, and the group "shop" lags behind. */
class FillKafka {
  public static void main(String[] arguments) throws Exception {
    Map<String, Object> config = Map.of("bootstrap.servers", arguments[0]);
    var committed = Map.of(
        new TopicPartition("orders", 0), new OffsetAndMetadata(5),
        new TopicPartition("orders", 1), new OffsetAndMetadata(8),
        new TopicPartition("orders", 2), new OffsetAndMetadata(10),
        new TopicPartition("mails", 0), new OffsetAndMetadata(6));
    var text = new StringSerializer();
    try (var admin = Admin.create(config); var producer = new KafkaProducer<>(config, text, text)) {
      while (admin.describeCluster().nodes().get().size() < 2) {
        Thread.sleep(100);
      }
      var orders = new NewTopic("orders", Map.of(0, List.of(1), 1, List.of(2), 2, List.of(1)));
      admin.createTopics(List.of(orders, new NewTopic("mails", Map.of(0, List.of(2))))).all().get();
      for (var partition : committed.keySet()) {
        for (int i = 0; i < 10; i++) {
          producer.send(new ProducerRecord<>(partition.topic(), partition.partition(), "", "work")).get();
        }
      }
      admin.deleteRecords(Map.of(new TopicPartition("orders", 0), RecordsToDelete.beforeOffset(4))).all().get();
      admin.alterConsumerGroupOffsets("shop", committed).all().get();
    }
  }
}
