import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.hbase.TableName;
import org.apache.hadoop.hbase.client.ColumnFamilyDescriptorBuilder;
import org.apache.hadoop.hbase.client.Connection;
import org.apache.hadoop.hbase.client.ConnectionFactory;
import org.apache.hadoop.hbase.client.Put;
import org.apache.hadoop.hbase.client.TableDescriptorBuilder;
import org.apache.hadoop.hbase.util.Bytes;
import org.apache.hadoop.hdfs.HdfsConfiguration;

/** A client of HDFS and HBase, whose site files are on the class path. A command names a directory or a table. */
public class HadoopCommands implements Commands {
    private static final byte[] FAMILY = {'f'};
    private final FileSystem hdfs;
    private final Connection hbase;

    HadoopCommands() throws IOException {
        hdfs = FileSystem.get(new HdfsConfiguration());
        hbase = ConnectionFactory.createConnection();
    }

    @Override
    public Object run(String[] words) throws IOException {
        var directory = new Path("/" + words[1]);
        var table = TableName.valueOf(words[1]);
        switch (words[0]) {
            case "write-file" -> writeFile(directory, Integer.parseInt(words[2]));
            case "read-files" -> { return readFiles(directory); }
            case "create-table" -> hbase.getAdmin().createTable(TableDescriptorBuilder.newBuilder(table)
                .setColumnFamily(ColumnFamilyDescriptorBuilder.of(FAMILY)).build());
            case "snapshot" -> hbase.getAdmin().snapshot(words[1], table);
            case "put" -> hbase.getTable(table).put(new Put(Bytes.toBytes(words[2])).addColumn(FAMILY, FAMILY, FAMILY));
            case "scan" -> { return scan(table); }
            default -> throw new IllegalArgumentException(words[0]);
        }
        return null;
    }

    private void writeFile(Path directory, int number) throws IOException {
        try (var out = hdfs.create(new Path(directory, "" + number))) {
            out.writeInt(number);
        }
    }

    private List<Integer> readFiles(Path directory) throws IOException {
        var numbers = new ArrayList<Integer>();
        for (var file : hdfs.listStatus(directory)) {
            try (var in = hdfs.open(file.getPath())) {
                if (file.getLen() > 0) // a failed write may leave an empty file
                    numbers.add(in.readInt());
            }
        }
        return numbers;
    }

    /** Uses a new connection, which has to look up the meta table in ZooKeeper. */
    private static List<Integer> scan(TableName table) throws IOException {
        var numbers = new ArrayList<Integer>();
        try (var connection = ConnectionFactory.createConnection()) {
            for (var row : connection.getTable(table).getScanner(FAMILY))
                numbers.add(Integer.valueOf(Bytes.toString(row.getRow())));
        }
        return numbers;
    }

    public static void main(String[] args) throws IOException {
        new HadoopCommands().serve();
    }
}
