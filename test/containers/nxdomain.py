"""Upstream DNS server for the private Podman. Responds to every query with NXDOMAIN.

    nxdomain.py ADDRESS

Podman forwards unknown names. The real resolver is unreachable, so they would otherwise time out.
"""

import socket
import sys

QUERY_MAX = 512
RESPONSE_NO_SUCH_NAME = b"\x81\x83"


def main(address):
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as listener:
        listener.bind((address, 53))
        while True:
            query, client = listener.recvfrom(QUERY_MAX)
            # id, flags, one question; no answer, authority or additional record
            end = query.find(b"\0", 12) + 5
            if len(query) > 12 and end >= 17:
                header = query[:2] + RESPONSE_NO_SUCH_NAME + b"\0\1" + 6 * b"\0"
                listener.sendto(header + query[12:end], client)


if __name__ == "__main__":
    main(sys.argv[1])
