"""The disks that a trace describes, and what a power failure may leave of them. Pure.

An event is a line of tab-separated fields (the length of its data, its kind, its arguments), and then the data.
tests/drivers/file_recorder.c writes those of the programs; Disk has a method on_KIND for each.
An image of a machine's disk is a dict for each directory, and bytes for each file.

The model is what POSIX promises: the sync of a file does not cover its name, nor that of a directory its files. A
sector and a rename are atomic. Not modelled: garbage in unsynced blocks, and disks that lie about syncs.
"""
import ast
import collections
import dataclasses
import json

Event = collections.namedtuple("Event", "kind arguments data")
# Something that is not durable yet. `what` is a Node for a file's content, or a NameChange.
Unsynced = collections.namedtuple("Unsynced", "machine position verb path what")
SECTOR_SIZES = (512, 4096)


class NotModelled(Exception):
    """The program has done something to its files that this model does not know."""


def encode(kind, *arguments, data=b""):
    return "\t".join((str(len(data)), kind, *arguments)).encode() + b"\n" + data


def decode(trace):
    events, at = [], 0
    while at < len(trace):
        end = trace.index(b"\n", at)
        length, kind, *arguments = trace[at:end].decode().split("\t")
        at = end + 1 + int(length)
        events.append(Event(kind, arguments, trace[end + 1:at]))
    return events


def files_of(image, prefix=""):
    """(path, content) of every file, and of every directory with an empty content."""
    for name, content in sorted(image.items()):
        if isinstance(content, dict):
            yield f"{prefix}{name}/", b""
            yield from files_of(content, f"{prefix}{name}/")
        else:
            yield prefix + name, content


def edit(content, at, data):
    """Writes the data at this offset. Without data, the offset is the new size."""
    if data is None:
        del content[at:]
    content.extend(bytes(max(0, at - len(content))))
    content[at:at + len(data or b"")] = data or b""


class Node:
    """A file (a bytearray) or a directory (a dict of nodes). `cached` is what programs see."""

    def __init__(self, content, machine=None, path=""):
        self.durable, self.cached, self.machine, self.path = content, content.copy(), machine, path
        self.edits = []  # unsynced: (position in the trace, offset, data)

    def versions(self):
        """The durable content, and the content after each unsynced edit."""
        content = self.durable.copy()
        yield content
        for _, at, data in self.edits:
            edit(content, at, data)
            yield content

    def torn(self, rng):
        """Each sector has any content that it had since the last sync, and so has the size."""
        versions = [bytes(content) for content in self.versions()]
        size, step = len(rng.choice(versions + versions[-1:])), rng.choice(SECTOR_SIZES)
        choices = versions + versions[-1:] * rng.choice((0, 1, 9)) * len(versions)
        return b"".join(rng.choice(choices)[at:at + step].ljust(step, b"\0") for at in range(0, size, step))[:size]


@dataclasses.dataclass(eq=False)
class NameChange:
    position: int
    verb: str
    entries: list  # (directory, name, node or None); a rename has two


class Disk:
    """The disks of all machines after these events. `promises` are the events that the test itself has added."""

    def __init__(self, events=()):
        self.roots, self.nodes, self.names, self.syncs, self.promises, self.position = {}, {}, [], {}, [], 0
        for event in events:
            self.apply(event)

    def apply(self, event):
        """Returns the machine and the path that the event has changed or synced, if any."""
        self.position += 1
        if not (handler := getattr(self, f"on_{event.kind}", None)):
            raise NotModelled(f"file operation not modelled: {event.kind}")
        if event.kind in ("promise", "mount", "file", "directory"):
            return handler(*event.arguments, data=event.data)
        node = self.nodes.get(event.arguments[0])  # files outside of the machines' disks are unknown
        return handler(node, *event.arguments[1:], data=event.data) if node else None

    def on_promise(self, data):
        self.promises.append(json.loads(data))

    def on_mount(self, machine, data):
        """The machine has a new disk, whose content is durable: (id, content), with such pairs in a directory."""
        def build(node_id, content, path):
            if isinstance(content, dict):
                content = {name: build(*child, f"{path}/{name}") for name, child in content.items()}
            self.nodes[node_id] = Node(content if isinstance(content, dict) else bytearray(content), machine, path)
            return self.nodes[node_id]

        self.nodes = {key: node for key, node in self.nodes.items() if node.machine != machine}
        self.names = [change for change in self.names if change.entries[0][0].machine != machine]
        self.roots[machine] = build(*ast.literal_eval(data.decode()), "")

    def on_file(self, node_id, data):
        if old := self.nodes.get(node_id):  # the inode is reused, but a power failure may bring back the old file
            self.nodes[self.position] = old
        self.nodes[node_id] = Node(bytearray())

    def on_directory(self, node_id, data):
        self.on_file(node_id, data)
        self.nodes[node_id] = Node({})

    def on_write(self, node, at, data):
        node.edits.append((self.position, int(at), data))
        edit(node.cached, int(at), data)
        return node.machine, node.path

    def on_resize(self, node, size, data):
        return self.on_write(node, size, None)

    def change_names(self, verb, *entries):
        self.names.append(NameChange(self.position, verb, list(entries)))
        for directory, name, node in entries:
            directory.cached[name] = node
            if node:
                node.machine, node.path = directory.machine, f"{directory.path}/{name}"
        return entries[0][0].machine, f"{entries[0][0].path}/{entries[0][1]}"

    def known(self, node_id, name):
        if node_id not in self.nodes:
            raise NotModelled(f"file operation not modelled: the origin of {name} is not in the trace")
        return self.nodes[node_id]

    def on_link(self, directory, name, node_id, data):
        return self.change_names("link", (directory, name, self.known(node_id, name)))

    def on_unlink(self, directory, name, data):
        return self.change_names("unlink", (directory, name, None))

    def on_rename(self, directory, name, node_id, old_directory, old_name, data):
        return self.change_names("rename", (directory, name, self.known(node_id, name)),
                                 (self.known(old_directory, name), old_name, None))

    def on_syncing(self, node, thread, data):
        self.syncs[thread] = self.position

    def on_synced(self, node, thread, data):
        """A sync covers what came before its start. Of a rename between directories, it covers one half."""
        began = self.syncs.pop(thread)
        while node.edits and node.edits[0][0] < began:
            edit(node.durable, *node.edits.pop(0)[1:])
        for change in self.names:
            for entry in [entry for entry in change.entries if entry[0] is node and change.position < began]:
                node.durable[entry[1]] = entry[2]
                change.entries.remove(entry)
        self.names = [change for change in self.names if change.entries]
        return node.machine, node.path

    def on_failed(self, node, data):
        """After a failed sync, Linux keeps the pages in its cache, but never writes them."""
        if node.edits:
            node.edits = [(self.position, len(node.cached), None)]
        return node.machine, node.path

    def unsynced(self):
        """Oldest first."""
        found = [Unsynced(node.machine, node.edits[0][0], "write", node.path, node)
                 for node in self.nodes.values() if node.edits and node.machine]
        for change in self.names:
            directory, name, _ = change.entries[0]
            found.append(Unsynced(directory.machine, change.position, change.verb, f"{directory.path}/{name}", change))
        return sorted(found, key=lambda change: change.position)

    def visible(self):
        """{machine: image} as the programs see it."""
        def build(node):
            if isinstance(node.cached, dict):
                return {name: build(child) for name, child in node.cached.items() if child}
            return bytes(node.cached)

        return {machine: build(root) for machine, root in self.roots.items()}

    def after_power_failure(self, lost=(), torn=(), rng=None):
        """{machine: image} without the unsynced changes `lost`, and with some sectors of the files `torn`."""
        lost, torn = {change.what for change in lost}, {change.what for change in torn}
        changed = collections.defaultdict(dict)
        for directory, name, node in (entry for change in self.names if change not in lost for entry in change.entries):
            changed[directory][name] = node

        def build(node):
            if isinstance(node.durable, dict):
                return {name: build(child) for name, child in (node.durable | changed[node]).items() if child}
            if node in torn:
                return node.torn(rng)
            return bytes(node.durable if node in lost else list(node.versions())[-1])

        return {machine: build(root) for machine, root in self.roots.items()}
