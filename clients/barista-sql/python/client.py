"""Executes one SQL statement: client.py HOST:PORT[,HOST:PORT...] [STATEMENT]"""

import sys
from uuid import uuid4

from barista import Barista
from barista.ttypes import ConnectionParams, DBException
from thrift.protocol.TBinaryProtocol import TBinaryProtocol
from thrift.transport.TSocket import TSocket
from thrift.transport.TTransport import TBufferedTransport, TTransportException


class Clerk:
    """Sends each call to the first server that responds. The seq_id makes retries idempotent."""

    def __init__(self, addresses):
        self.addresses = addresses
        self.seq = 0

    def call(self, name, connection, *rest):
        self.seq += 1
        connection.seq_id = str(self.seq)
        for address in self.addresses:
            host, _, port = address.rpartition(":")
            if not host:
                raise TTransportException(message=f"{address} is not HOST:PORT")
            transport = TBufferedTransport(TSocket(host, int(port)))
            try:
                transport.open()
                return getattr(Barista.Client(TBinaryProtocol(transport)), name)(connection, *rest)
            except TTransportException as error:
                last = error
            finally:
                transport.close()
        raise last


def main(addresses="localhost:9000", statement="select 6.824 as id, 'Distributed Systems' as name"):
    clerk = Clerk(addresses.split(","))
    login = ConnectionParams(client_id=str(uuid4()), user="postgres", password="postgres", database="postgres")
    connection = clerk.call("open_connection", login)
    try:
        result = clerk.call("execute_sql", connection, statement, None)
        print("\t".join(result.field_names))
        for row in result.tuples:
            print("\t".join(cell.decode() for cell in row.cells))
    finally:
        clerk.call("close_connection", connection)


try:
    main(*sys.argv[1:])
except (DBException, TTransportException) as error:
    sys.exit(f"Something went wrong: {error.message}")
