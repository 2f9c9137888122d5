// Executes one SQL statement: client HOST:PORT[,HOST:PORT...] [STATEMENT]

#include <thrift/protocol/TBinaryProtocol.h>
#include <thrift/transport/TBufferTransports.h>
#include <thrift/transport/TSocket.h>

#include <iostream>
#include <random>
#include <sstream>

#include "gen-cpp/Barista.h"

using namespace apache::thrift;
using namespace barista;

/** Sends each call to the first server that responds. The seq_id makes retries idempotent. */
class Clerk {
 public:
  explicit Clerk(const std::string& addresses) {
    std::stringstream rest(addresses);
    for (std::string address; std::getline(rest, address, ',');) addresses_.push_back(address);
  }

  template <typename Names, typename Call>
  void call(Names& names, Call send) {
    names.__set_seq_id(std::to_string(++seq_));
    for (size_t at = 0;; ++at) {
      const std::string& address = addresses_.at(at);
      const size_t colon = address.rfind(':');
      if (colon == std::string::npos) throw TException(address + " is not HOST:PORT");
      auto socket = std::make_shared<transport::TSocket>(address.substr(0, colon), std::stoi(address.substr(colon + 1)));
      auto buffer = std::make_shared<transport::TBufferedTransport>(socket);
      try {
        buffer->open();
        BaristaClient server(std::make_shared<protocol::TBinaryProtocol>(buffer));
        return send(server);
      } catch (const transport::TTransportException&) {
        if (at + 1 == addresses_.size()) throw;
      }
    }
  }

 private:
  std::vector<std::string> addresses_;
  long seq_ = 0;
};

int main(int count, char** words) {
  GlobalOutput.setOutputFunction([](const char*) {});
  const std::string statement = count > 2 ? words[2] : "select 6.824 as id, 'Distributed Systems' as name";
  try {
    Clerk clerk(count > 1 ? words[1] : "localhost:9000");
    ConnectionParams login;
    login.__set_client_id(std::to_string(std::random_device()()) + std::to_string(std::random_device()()));
    login.__set_user("postgres");
    login.__set_password("postgres");
    login.__set_database("postgres");
    Connection connection;
    clerk.call(login, [&](BaristaClient& server) { server.open_connection(connection, login); });
    ResultSet result;
    clerk.call(connection, [&](BaristaClient& server) { server.execute_sql(result, connection, statement, {}); });
    for (const auto& name : result.field_names) std::cout << (&name == &result.field_names[0] ? "" : "\t") << name;
    std::cout << std::endl;
    for (const auto& row : result.tuples) {
      for (const auto& cell : row.cells) std::cout << (&cell == &row.cells[0] ? "" : "\t") << cell;
      std::cout << std::endl;
    }
    clerk.call(connection, [&](BaristaClient& server) { server.close_connection(connection); });
  } catch (const DBException& error) {
    std::cerr << "Something went wrong: " << error.message << std::endl;
    return 1;
  } catch (const TException& error) {
    std::cerr << "Something went wrong: " << error.what() << std::endl;
    return 1;
  }
}
