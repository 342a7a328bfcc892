"""Round-robin HTTP proxy that sends consecutive requests to different nodes.

    round_robin_proxy.py HOST:PORT SERVER:PORT...

Prints its listening port.
"""

import asyncio
import re
import sys

CHUNK = 1 << 16


class Rotator:
    """Closes the connection after each response, so every request is balanced separately."""

    def __init__(self, address, servers):
        self.host, port = address.rsplit(":", 1)
        self.port = int(port)
        self.servers = [server.rsplit(":", 1) for server in servers]
        self.counter = 0

    async def connect(self):
        """Connect to the next reachable server."""
        for _ in self.servers:
            self.counter += 1
            try:
                return await asyncio.open_connection(
                    *self.servers[self.counter % len(self.servers)]
                )
            except OSError:
                continue
        raise OSError("no server is reachable")

    async def relay(self, reader, writer):
        headers = await reader.readuntil(b"\r\n\r\n")
        length = re.search(rb"(?im)^content-length: *(\d+)", headers)
        body = await reader.readexactly(int(length.group(1))) if length else b""
        headers = re.sub(rb"(?im)^connection:.*\r\n", b"", headers)
        backend_reader, backend_writer = await self.connect()
        backend_writer.write(headers[:-2] + b"Connection: close\r\n\r\n" + body)
        client_closed = asyncio.ensure_future(reader.read(1))
        while True:
            data = asyncio.ensure_future(backend_reader.read(CHUNK))
            await asyncio.wait({data, client_closed}, return_when=asyncio.FIRST_COMPLETED)
            if not data.done() or not data.result():
                break
            writer.write(data.result())
            await writer.drain()
        client_closed.cancel()
        backend_writer.close()

    async def serve(self, reader, writer):
        try:
            await self.relay(reader, writer)
        except (OSError, asyncio.IncompleteReadError):
            pass
        writer.close()

    async def run(self):
        server = await asyncio.start_server(self.serve, self.host, self.port, backlog=4096)
        print(server.sockets[0].getsockname()[1], flush=True)
        async with server:
            await server.serve_forever()


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    asyncio.run(Rotator(sys.argv[1], sys.argv[2:]).run())
