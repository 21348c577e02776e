import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.IntegerDeserializer;
import org.apache.kafka.common.serialization.IntegerSerializer;

/** A client of Kafka. The arguments are the brokers, each of which gets a replica of every partition. */
public class KafkaCommands implements Commands {
    private final Map<String, Object> config;
    private final short replicas;
    private final Admin admin;
    private final KafkaProducer<Integer, Integer> producer;

    KafkaCommands(String[] brokers) {
        config = Map.of("bootstrap.servers", List.of(brokers), "acks", "all", "auto.offset.reset", "earliest");
        replicas = (short) brokers.length;
        admin = Admin.create(config);
        producer = new KafkaProducer<>(config, new IntegerSerializer(), new IntegerSerializer());
    }

    @Override
    public Object run(String[] words) throws Exception {
        String topic = words[1];
        int number = words.length > 2 ? Integer.parseInt(words[2]) : 0;
        return switch (words[0]) {
            case "create" -> create(List.of(topic.split(",")), number);
            case "grow" -> admin.createPartitions(Map.of(topic, NewPartitions.increaseTo(number))).all().get();
            case "delete" -> admin.deleteTopics(List.of(topic)).all().get();
            case "in-sync" -> countInSync(List.of(topic.split(",")));
            case "produce" -> producer.send(new ProducerRecord<>(topic, number, number)).get().offset();
            case "consume" -> consume(topic);
            default -> throw new IllegalArgumentException(words[0]);
        };
    }

    private Void create(List<String> names, int partitions) throws Exception {
        var topics = names.stream().map(name -> new NewTopic(name, partitions, replicas)).toList();
        return admin.createTopics(topics).all().get();
    }

    /** Counts the partitions that have a leader, and all replicas in sync. */
    private long countInSync(List<String> topics) throws Exception {
        return admin.describeTopics(topics).allTopicNames().get().values().stream()
            .flatMap(topic -> topic.partitions().stream())
            .filter(p -> p.leader() != null && !p.leader().isEmpty() && p.isr().size() == replicas)
            .count();
    }

    private List<Integer> consume(String topic) {
        try (var consumer = new KafkaConsumer<>(config, new IntegerDeserializer(), new IntegerDeserializer())) {
            var all = consumer.partitionsFor(topic).stream()
                .map(p -> new TopicPartition(topic, p.partition())).toList();
            var ends = consumer.endOffsets(all);
            var values = new ArrayList<Integer>();
            consumer.assign(all);
            while (all.stream().anyMatch(p -> consumer.position(p) < ends.get(p)))
                consumer.poll(Duration.ofSeconds(1)).forEach(message -> values.add(message.value()));
            return values;
        }
    }

    public static void main(String[] args) {
        new KafkaCommands(args).serve();
    }
}
