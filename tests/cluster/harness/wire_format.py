"""Encodes and decodes protobuf without generated code."""

PROTOBUF = {"Content-Type": "application/x-protobuf"}


def ok(answer):
    assert answer.status in (200, 201), answer
    return answer


def varint(number):
    return bytes([number]) if number < 0x80 else bytes([number & 0x7f | 0x80]) + varint(number >> 7)


def field(number, content):
    if isinstance(content, int):
        return varint(number << 3) + varint(content)
    content = content.encode() if isinstance(content, str) else content
    return varint(number << 3 | 2) + varint(len(content)) + content


def fields(data, *path):
    """The fields by number of a message, or of the one at this path in it."""
    found, rest = {}, iter(data)

    def take_varint(byte):
        return byte if byte < 0x80 else byte & 0x7f | take_varint(next(rest)) << 7

    for byte in rest:
        tag, number = take_varint(byte), take_varint(next(rest))
        found[tag >> 3] = bytes(next(rest) for _ in range(number)) if tag & 7 == 2 else number
    return fields(found[path[0]], *path[1:]) if path else found
