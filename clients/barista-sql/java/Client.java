import barista.Barista;
import barista.Connection;
import barista.ConnectionParams;
import barista.DBException;
import barista.ResultSet;
import barista.Tuple;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.UUID;
import java.util.stream.Collectors;
import org.apache.thrift.TException;
import org.apache.thrift.protocol.TBinaryProtocol;
import org.apache.thrift.transport.TSocket;
import org.apache.thrift.transport.TTransportException;

/** Executes one SQL statement: java Client HOST:PORT[,HOST:PORT...] [STATEMENT] */
public class Client {
  interface Call<Result> {
    Result at(Barista.Client server) throws TException;
  }

  private final String[] addresses;
  private long seq = 0;

  Client(String[] addresses) {
    this.addresses = addresses;
  }

  /** Assigns the next sequence number, which makes retries idempotent. */
  String next() {
    return String.valueOf(++seq);
  }

  /** Sends a call to the first server that responds. */
  <Result> Result call(Call<Result> call) throws TException {
    TTransportException last = null;
    for (String address : addresses) {
      int colon = address.lastIndexOf(':');
      if (colon < 0) throw new TTransportException(address + " is not HOST:PORT");
      try (TSocket socket =
          new TSocket(address.substring(0, colon), Integer.parseInt(address.substring(colon + 1)))) {
        socket.open();
        return call.at(new Barista.Client(new TBinaryProtocol(socket)));
      } catch (TTransportException error) {
        last = error;
      }
    }
    throw last;
  }

  public static void main(String[] words) throws TException {
    Client client = new Client((words.length > 0 ? words[0] : "localhost:9000").split(","));
    String statement = words.length > 1 ? words[1] : "select 6.824 as id, 'Distributed Systems' as name";
    ConnectionParams login = new ConnectionParams().setClient_id(UUID.randomUUID().toString()).setSeq_id(client.next());
    login.setUser("postgres").setPassword("postgres").setDatabase("postgres");
    try {
      Connection connection = client.call(server -> server.open_connection(login));
      try {
        connection.setSeq_id(client.next());
        ResultSet result = client.call(server -> server.execute_sql(connection, statement, List.of()));
        System.out.println(String.join("\t", result.getField_names()));
        for (Tuple row : result.getTuples()) {
          System.out.println(row.getCells().stream().map(Client::text).collect(Collectors.joining("\t")));
        }
      } finally {
        connection.setSeq_id(client.next());
        client.call(server -> { server.close_connection(connection); return null; });
      }
    } catch (DBException | TTransportException error) {
      System.err.println("Something went wrong: " + error.getMessage());
      System.exit(1);
    }
  }

  static String text(ByteBuffer cell) {
    return StandardCharsets.UTF_8.decode(cell).toString();
  }
}
