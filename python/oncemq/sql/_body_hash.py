"""The hash of a message's body. docs/format/sql.md defines it, and testdata/body-hashes.json has examples."""

import hashlib
import re

_SIGNED = b"\x51\x54\x55\x61\x71\x81"
_UNSIGNED = b"\x43\x44\x50\x52\x53\x60\x70\x80"
_BOOLEAN, _EMPTY_LIST, _MAP, _ARRAY = 0x56, 0x45, 0xD1, 0xF0
_WIDE = 0x10  # the bit of a constructor whose size and count have four bytes
_NULL, _TEXT, _LIST, _END = b"\x40", b"\xb0", b"\xd0", b"\xff"


def _descriptors(code: int, name: bytes) -> tuple[bytes, bytes]:
    return b"\0\x80" + code.to_bytes(8), b"\0" + _TEXT + len(name).to_bytes(4) + name


_SEQUENCE = _descriptors(0x76, b"amqp:amqp-sequence:list")
_BODY = (*_descriptors(0x75, b"amqp:data:binary"), *_SEQUENCE, *_descriptors(0x77, b"amqp:amqp-value:*"))
# The start of a list or a map before the body, with its size. A pattern passes over those much faster than _Values.
_USUAL_HEAD = re.compile(rb"\0\x53[\x70-\x74](?:[\xc0\xc1](.)|[\xd0\xd1](.{4}))", re.DOTALL)


def body_hash(sections: bytes) -> str:
    """Return the hash of the body in a message's valid sections."""
    values, digest = _Values(sections), hashlib.sha256()
    while values.at < len(sections):
        if usual := _USUAL_HEAD.match(sections, values.at):
            values.at = usual.end() + int.from_bytes(usual[1] or usual[2])
            continue
        descriptor, code = values.constructor()
        content = values.content(code)
        if descriptor.startswith(_BODY):
            value = descriptor.removeprefix(next(filter(descriptor.startswith, _BODY))) + _canonical(code, content)
            if value.startswith(_TEXT):
                digest.update(content)
            elif value != _NULL:
                digest.update(value[1:-1] if descriptor in _SEQUENCE else value)
    return digest.hexdigest()[:16]


class _Values:
    """Reads valid AMQP."""

    def __init__(self, data: bytes) -> None:
        self._data = data
        self.at = 0

    def next(self) -> bytes:
        """Return the canonical form of the next value."""
        descriptors, code = self.constructor()
        return descriptors + _canonical(code, self.content(code))

    def constructor(self) -> tuple[bytes, int]:
        """Return the canonical form of the next value's descriptors, and its code."""
        descriptors = b""
        while not (code := self._take(1)[0]):
            descriptors += b"\0" + self.next()
        return descriptors, code

    def content(self, code: int) -> bytes:
        """Return what follows a code and its size."""
        return self._take(self.size(code) if code >= 0xA0 else (1 << (code >> 4)) // 32)

    def size(self, code: int) -> int:
        """Return a size or a count, whose width depends on the code."""
        return int.from_bytes(self._take(4 if code & _WIDE else 1))

    def _take(self, count: int) -> bytes:
        self.at += count
        return self._data[self.at - count : self.at]


def _canonical(code: int, content: bytes) -> bytes:
    if code >= 0xC0:
        return _collection(code, _Values(content))
    if code >= 0xA0:
        return _TEXT + len(content).to_bytes(4) + content
    if code in _SIGNED or code in _UNSIGNED:
        number = int.from_bytes(content, signed=code in _SIGNED)
        return (b"\x81" if number < 0 else b"\x80") + number.to_bytes(8, signed=number < 0)
    if code == _BOOLEAN:
        return b"\x41" if content[0] else b"\x42"
    return _LIST + _END if code == _EMPTY_LIST else bytes([code]) + content


def _collection(code: int, items: _Values) -> bytes:
    count = items.size(code)
    if code | _WIDE == _MAP:
        return bytes([_MAP]) + b"".join(sorted(items.next() + items.next() for _ in range(count // 2))) + _END
    if code | _WIDE == _ARRAY:
        descriptors, element = items.constructor()
        head = bytes([_ARRAY]) + descriptors if descriptors else _LIST  # repeating them could take gigabytes
        return head + b"".join(_canonical(element, items.content(element)) for _ in range(count)) + _END
    return _LIST + b"".join(items.next() for _ in range(count)) + _END
