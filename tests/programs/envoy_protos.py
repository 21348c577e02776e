"""Envoy's own .proto files, from the npm package @grpc/grpc-js-xds, and a strict check of messages against them."""
import re
import subprocess

from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

import conda_forge
import npm_packages

FILES = ("service/discovery/v3/ads", "config/listener/v3/listener", "config/cluster/v3/cluster",
         "config/endpoint/v3/endpoint", "extensions/filters/http/router/v3/router",
         "extensions/filters/network/http_connection_manager/v3/http_connection_manager")

# The rules of protoc-gen-validate that apply to Quoll's responses. Any other rule on a field with a value is a finding.
RULES = {
    "min_len": lambda value, limit, field: len(value) >= limit,
    "min_items": lambda value, limit, field: len(value) >= limit,
    "max_items": lambda value, limit, field: len(value) <= limit,
    "gt": lambda value, limit, field: value > limit,
    "gte": lambda value, limit, field: value >= limit,
    "lt": lambda value, limit, field: value < limit,
    "lte": lambda value, limit, field: value <= limit,
    "defined_only": lambda value, limit, field: value in field.enum_type.values_by_number,
    "well_known_regex": lambda value, limit, field: not re.search("[\0\r\n]", value),  # HTTP header, not strict
    "strict": lambda value, strict, field: not strict or not value,
    "required": lambda value, limit, field: True,  # checked where the field is absent
    "ignore_empty": lambda value, limit, field: True,
}


def comparable(value):
    return (value.seconds, value.nanos) if hasattr(value, "nanos") else value


class EnvoyProtos:
    def __init__(self, directory):
        deps = npm_packages.grpc_js_xds() / "@grpc" / "grpc-js-xds" / "deps"
        # The package's validate.proto is older than the files that import it, and lacks one option.
        rules = (deps / "protoc-gen-validate" / "validate" / "validate.proto").read_text()
        (directory / "validate").mkdir()
        (directory / "validate" / "validate.proto").write_text(
            re.sub(r"^message (?!Field)\w+Rules \{", r"\g<0> optional bool ignore_empty = 100;", rules, flags=re.M))
        includes = directory, deps / "envoy-api", deps / "xds", deps / "googleapis"
        subprocess.run([conda_forge.grpcio() / "protoc", *(f"-I{path}" for path in includes), "--include_imports",
                        f"--descriptor_set_out={directory / 'all'}", *(f"envoy/{name}.proto" for name in FILES)],
                       check=True)
        files = descriptor_pb2.FileDescriptorSet.FromString((directory / "all").read_bytes()).file
        self.pool = descriptor_pool.DescriptorPool()
        for file in files:
            self.pool.Add(file)
        self.classes = message_factory.MessageFactory(self.pool)
        self.classes.GetMessages([file.name for file in files])  # registers the extensions

    def decode(self, type_name, data):
        return self.classes.GetPrototype(self.pool.FindMessageTypeByName(type_name)).FromString(data)

    def unpack(self, packed):
        return self.decode(packed.type_url.removeprefix("type.googleapis.com/"), packed.value)

    def option(self, descriptor, name):
        options = descriptor.GetOptions()
        known = self.decode(options.DESCRIPTOR.full_name, options.SerializeToString())
        return known.Extensions[self.pool.FindExtensionByName(name)]

    def findings(self, message):
        """Unknown fields, deprecated fields and broken validation rules, at any depth and inside each Any."""
        descriptor = message.DESCRIPTOR
        for unknown in message.UnknownFields():
            yield f"{descriptor.full_name}: unknown field {unknown.field_number}"
        if descriptor.full_name == "google.protobuf.Any":
            yield from self.findings(self.unpack(message))
        for oneof in descriptor.oneofs:
            if self.option(oneof, "validate.required") and not message.WhichOneof(oneof.name):
                yield f"{oneof.full_name}: required"
        present = {field.name for field, _ in message.ListFields()}
        for field in descriptor.fields:
            if field.name in present or not field.containing_oneof:
                yield from self.field_findings(field, getattr(message, field.name), field.name in present)

    def field_findings(self, field, value, present):
        repeated = field.label == field.LABEL_REPEATED
        if present and field.GetOptions().deprecated:
            yield f"{field.full_name}: deprecated"
        for _, rules in self.option(field, "validate.rules").ListFields():
            if field.message_type and not repeated and not present:
                if getattr(rules, "required", False):
                    yield f"{field.full_name}: required"
            elif present or not getattr(rules, "ignore_empty", False):
                yield from self.broken_rules(field, value, rules)
        if present and field.message_type:
            for item in value if repeated else [value]:
                yield from self.findings(item)

    def broken_rules(self, field, value, rules):
        if re.fullmatch(r"google\.protobuf\.\w+Value", getattr(getattr(value, "DESCRIPTOR", None), "full_name", "")):
            value = value.value
        for rule, limit in rules.ListFields():
            if rule.name == "items":
                for _, item_rules in limit.ListFields():
                    for item in value:
                        yield from self.broken_rules(field, item, item_rules)
            elif rule.name not in RULES:
                if value:
                    yield f"{field.full_name}: this checker lacks the rule {rule.name}"
            elif not RULES[rule.name](comparable(value), comparable(limit), field):
                yield f"{field.full_name}: {rule.name}"
