import java.util.*;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringSerializer;

/** Changes what FillKafka has left: "send" adds an order, and "rewind" lets the group "shop" read all mails again. */
class ChangeKafka {
  public static void main(String[] arguments) throws Exception {
    Map<String, Object> config = Map.of("bootstrap.servers", arguments[0]);
    if (arguments[1].equals("send")) {
      var text = new StringSerializer();
      try (var producer = new KafkaProducer<>(config, text, text)) {
        producer.send(new ProducerRecord<>("orders", 0, "", "work")).get();
      }
    } else {
      try (var admin = Admin.create(config)) {
        admin.alterConsumerGroupOffsets("shop", Map.of(new TopicPartition("mails", 0), new OffsetAndMetadata(0))).all().get();
      }
    }
  }
}
