"""Compiles a JSON Schema into a function that says whether an instance is valid.

jsonschema interprets the schema for each instance, which costs more than the request that it checks. So contract.py asks it
only to explain a failure. test_schema_check.py compares the two.
"""
import base64
import functools
import operator
import re

import jsonschema

TYPES = {"object": (dict,), "array": (list,), "string": (str,), "integer": (int,), "number": (int, float),
         "boolean": (bool,), "null": (type(None),)}
SIZED = {"Length": str, "Items": list, "Properties": dict}


def _is_base64(text):
    try:
        base64.b64decode(text, validate=True)
    except ValueError:
        return False
    return True


def _are_members_valid(known, members):
    for name, member in members.items():
        if name in known and not known[name](member):
            return False
    return True


class Compiled:
    """The schema must have no references. A keyword of the standard that isn't implemented raises NotImplementedError."""

    def __init__(self, schema, formats):
        self.schema = {} if schema is True else {"enum": []} if schema is False else schema
        self.formats = formats
        self.parts = []  # (schema for the same instance, function that says whether it applies)
        self.checks = {kind: [] for kinds in TYPES.values() for kind in kinds}
        for keyword, value in self.schema.items():
            if keyword in jsonschema.Draft202012Validator.VALIDATORS or (keyword, value) == ("contentEncoding", "base64"):
                kinds, check = self._for_values(keyword, value) or self._for_members(keyword, value) \
                    or self._for_parts(keyword, value)
                for kind in kinds:
                    self.checks[kind].append(check)

    def accepts(self, instance):
        for check in self.checks[type(instance)]:
            if not check(instance):
                return False
        return True

    def evaluated(self, instance):
        """The names of the members that this schema or one of its matching parts describes."""
        if self.schema.get("additionalProperties", False) is not False:
            return set(instance)
        return set(self.schema.get("properties", ())).union(
            *(part.evaluated(instance) for part, applies in self.parts if applies(instance) and part.accepts(instance)))

    def _compile(self, schema):
        return Compiled(schema, self.formats).accepts

    def _part(self, schema, applies=lambda _: True):
        part = Compiled(schema, self.formats)
        self.parts.append((part, applies))
        return part.accepts

    # Each of the following returns the types that a keyword applies to, and its check.

    def _for_values(self, keyword, value):
        within = operator.ge if keyword.startswith("min") else operator.le
        match keyword:
            case "type":
                allowed = {kind for name in ([value] if isinstance(value, str) else value) for kind in TYPES[name]}
                return self.checks.keys() - allowed, lambda _: False
            case "enum" | "const":
                choices = [(type(choice), choice) for choice in (value if keyword == "enum" else [value])]  # True isn't 1
                return self.checks, lambda instance: (type(instance), instance) in choices
            case "format":
                return self.checks, lambda instance: self.formats.conforms(instance, value)
            case "pattern":
                return (str,), re.compile(value).search
            case "contentEncoding":
                return (str,), _is_base64
            case "minimum" | "maximum":
                return (int, float), lambda number: within(number, value)
            case "minLength" | "maxLength" | "minItems" | "maxItems" | "minProperties" | "maxProperties":
                return (SIZED[keyword[3:]],), lambda instance: within(len(instance), value)
        return None

    def _for_members(self, keyword, value):
        match keyword:
            case "items":
                accepts = self._compile(value)
                return (list,), lambda items: all(map(accepts, items))
            case "required":
                return (dict,), set(value).issubset
            case "properties":
                known = {name: self._compile(member) for name, member in value.items()}
                return (dict,), functools.partial(_are_members_valid, known)
            case "additionalProperties" if value is False:
                return (dict,), set(self.schema.get("properties", ())).issuperset
            case "additionalProperties":
                accepts, known = self._compile(value), self.schema.get("properties", {})
                return (dict,), lambda members: all(accepts(members[name]) for name in members if name not in known)
            case "unevaluatedProperties" if value is False:
                return (dict,), lambda members: self.evaluated(members).issuperset(members)
        return None

    def _for_parts(self, keyword, value):
        match keyword:
            case "allOf" | "anyOf" | "oneOf":
                parts = [self._part(part) for part in value]
                combine = {"allOf": all, "anyOf": any, "oneOf": lambda verdicts: sum(verdicts) == 1}[keyword]
                return self.checks, lambda instance: combine(accepts(instance) for accepts in parts)
            case "not":
                accepts = self._compile(value)
                return self.checks, lambda instance: not accepts(instance)
            case "if":
                holds = self._part(value)
                then = self._part(self.schema.get("then", True), holds)
                otherwise = self._part(self.schema.get("else", True), lambda instance: not holds(instance))
                return self.checks, lambda instance: then(instance) if holds(instance) else otherwise(instance)
            case "dependentSchemas":
                parts = {name: self._part(part, lambda members, name=name: name in members) for name, part in value.items()}
                return (dict,), lambda members: all(accepts(members) for name, accepts in parts.items() if name in members)
        raise NotImplementedError(f"add the keyword {keyword} to schema_check.py")
