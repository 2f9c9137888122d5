/** SQL on a replicated PostgreSQL. Any server accepts any call, and every server has the same rows. */

namespace cpp barista
namespace go barista
namespace java barista
namespace py barista

const double VERSION = 0.1

/** Identifies a client. Each call has a higher seq_id than the previous one, which makes retries idempotent. */
struct ConnectionParams {
  1: optional string client_id
  2: optional string seq_id
  3: optional string user
  4: optional string password
  5: optional string database
}

struct Connection {
  1: optional string client_id
  2: optional string seq_id
  3: optional string user
  4: optional string database
}

struct Tuple {
  1: optional list<binary> cells
}

struct ResultSet {
  1: required bool status
  2: Connection con
  /** The number of tuples. */
  3: optional i32 row_count
  4: optional list<Tuple> tuples
  5: optional list<string> field_names
  6: optional list<string> field_types
}

exception DBException {
  1: optional i32 errorCode
  2: optional string message
  3: optional string details
}

service Barista {
  double get_version()

  Connection open_connection(1: ConnectionParams con_params) throws (1: DBException ex)

  /** Executes a statement. `$1`, `$2` and so on refer to the parameters, which are strings. */
  ResultSet execute_sql(1: Connection con, 2: string query, 3: list<binary> query_params) throws (1: DBException ex)

  /** Executes a statement in the transaction that `begin_txn` started. */
  ResultSet execute_sql_txn(1: Connection con, 2: string query, 3: list<binary> query_params) throws (1: DBException ex)

  void begin_txn(1: Connection con) throws (1: DBException ex)

  void commit_txn(1: Connection con) throws (1: DBException ex)

  void rollback_txn(1: Connection con) throws (1: DBException ex)

  void close_connection(1: Connection con) throws (1: DBException ex)
}
