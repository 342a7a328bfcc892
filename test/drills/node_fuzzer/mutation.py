"""Random choices, and mutations of JSON values and bytes."""

import asyncio
import contextvars
import json
import re

# Each task has its own generator, so that its choices do not depend on how tasks interleave.
generator = contextvars.ContextVar("the random.Random of the current task")

META = "io.modelcontextprotocol/"
WORDS = """name uri arguments _meta task taskId status result error id method params content type text
    ref requestState inputResponses inputRequests resultType structuredContent isError cursor
    nextCursor progressToken code message data properties items $ref erlmcpNote erlmcp/context
    idempotency-key erlmcp/connect ui resourceUri object working completed failed cancelled
    input_required tools/call elicitation/create roots/list read write connect mode url extensions
    Repo __proto__""".split()
WORDS += [META + word for word in ("tasks", "related-task", "logLevel", "ui", "skills")]
LENGTHS = [2**power + offset for power in range(4, 14) for offset in (-1, 0, 1)] + [1, 70000]
NUMBERS = [0, -1, 2**31, 2**32, 2**53, 2**63 - 1, -(2**63), 2**64, 0.5, 1e300, -1e300]
STRINGS = ["", "\0", "a\0b", "\ud800", "%s%n", "%00", "a\r\nb: c", "../..", "{", "<b>", "*"]
# JSON that the gateway keeps opaque (src/mcp/payload.h).
OPAQUE = ["1e3", "1e999", "-0", "1.50", '{"a":1,"a":2}', '"\\ud800"', '{"\\u0000":1}']
VERBATIM = re.compile(rb'"verbatim:((?:[0-9a-f]{2})*):"')


def pick(*choices):
    return generator.get().choice(choices)


def chance(probability):
    return generator.get().random() < probability


def usually(common, *rare):
    return common if chance(0.9) else pick(*rare)


def between(low, high):
    return generator.get().randint(low, high)


def unique():
    return f"{generator.get().getrandbits(64):016x}"


async def hesitate():
    if chance(0.3):
        await asyncio.sleep(usually(pick(0.002, 0.01, 0.03), 0.1, 0.3, 1.2))


def verbatim(text):
    """Return a value or key that serialize() writes as this text."""
    return f"verbatim:{text.encode().hex()}:"


def serialize(value):
    text = json.dumps(value, ensure_ascii=False, separators=(",", ":"))
    data = text.encode(errors="backslashreplace")
    return VERBATIM.sub(lambda match: bytes.fromhex(match[1].decode()), data)


def junk():
    length = min(pick(*LENGTHS), pick(*LENGTHS))  # long values are slow to process
    return pick(
        lambda: verbatim(pick(*OPAQUE)),
        lambda: pick(None, True, False, [], {}, [None], [[]], [{}], {"": ""}),
        lambda: pick(*NUMBERS),
        lambda: pick(*STRINGS),
        lambda: pick("", "a") + pick("a", "\u00e9", "\u20ac", '"', "\1") * length,
        lambda: verbatim(pick("[" * length + "]" * length, '{"a":' * length + "1" + "}" * length)),
        lambda: pick(pick(*WORDS), {pick(*WORDS): pick(*WORDS)}),
    )()


def clone(value):
    return json.loads(json.dumps(value))


def members(value):
    """Yield (container, key) for everything in a value but "jsonrpc", without which nothing is read."""
    if isinstance(value, (dict, list)):
        for key in value if isinstance(value, dict) else range(len(value)):
            if key != "jsonrpc":
                yield value, key
                yield from members(value[key])


def vary(value):
    """Return a value that is similar to the given one, if its type allows that."""
    if isinstance(value, str):
        suffix = pick(*STRINGS, "9" * 20, "\u00e9" * pick(60, 125, 250, 600))
        return pick(value + suffix, value + suffix, value[: between(0, len(value))], value.upper())
    if isinstance(value, dict):
        duplicate = verbatim(json.dumps(pick("a", *value)))
        return {**value, pick(pick(*WORDS), pick(*STRINGS), duplicate): junk()}
    if isinstance(value, list) and len(json.dumps(value)) < 2000:
        return clone(value * pick(2, 17, 65))
    return pick(*NUMBERS)


def mutate(value, probability):
    """Return an object or array itself or, with this probability, a copy with a few changes."""
    if not chance(probability):
        return value
    value = clone(value)
    for _ in range(pick(1, 1, 1, 2, 4)):
        if not (places := list(members(value))):
            break
        container, key = pick(*places)
        if chance(0.12):
            del container[key]
        elif chance(0.1):
            other, other_key = pick(*places)
            container[key] = clone(other[other_key])
        elif chance(0.4):
            container[key] = vary(container[key])
        else:
            container[key] = junk()
    return value


def damage(data, probability=1):
    """Return the bytes or, with this probability, a copy that is cut, overwritten or spliced."""
    if not chance(probability):
        return data
    at = between(0, len(data))
    rest = pick(b"", bytes([between(0, 255)]) + data[at + 1 :], data[at // 2 :], b"\n" + data[at:])
    return data[:at] + rest


def encode(value, probability):
    """Serialize a value, which is mutated with this probability. It is rarely not even JSON."""
    return damage(serialize(mutate(value, probability)), probability / 15)
