"""Compiled schemas give the same verdicts as jsonschema."""
import contract
from schema_check import Compiled

A, B = ({"properties": {name: {"type": "integer"}}, "required": [name]} for name in "ab")
SCHEMAS = (
    {"type": "integer"}, {"type": "number"}, {"type": ["string", "null"]}, {"enum": ["a", 1]}, {"const": True},
    {"format": "uint64"}, {"pattern": "b$"}, {"contentEncoding": "base64"}, {"minimum": 1}, {"maximum": 1},
    *({bound + size: 1} for bound in ("min", "max") for size in ("Length", "Items", "Properties")),
    {"items": {"type": "integer"}}, A, {"properties": {"a": False}}, {**A, "additionalProperties": False},
    {"additionalProperties": {"type": "integer"}}, {"not": A}, {"dependentSchemas": {"a": B}},
    {"if": A, "then": B, "else": {"maxProperties": 0}},
    *({"type": "object", kind: [A, B], **more}
      for kind in ("allOf", "anyOf", "oneOf") for more in ({}, {"unevaluatedProperties": False})))
INSTANCES = (None, True, False, -1, 0, 1, 2, 1.5, 1 << 64, "", "a", "ab", "eA==", [], [1], [1, "a"], {}, {"a": 1}, {"b": 1},
             {"a": "x"}, {"a": 1, "b": 1}, {"a": 1, "b": "x"}, {"a": 1, "c": 1}, {"a": 1, "b": 1, "c": 1})


def test_every_keyword_agrees_with_jsonschema():
    for schema in SCHEMAS:
        reference, compiled = contract.Validator(schema, format_checker=contract.FORMATS), Compiled(schema, contract.FORMATS)
        assert set(map(compiled.accepts, INSTANCES)) == {True, False}, schema
        for instance in INSTANCES:
            assert compiled.accepts(instance) == reference.is_valid(instance), (schema, instance)


def test_a_keyword_that_is_not_implemented_is_an_error():
    try:
        Compiled({"items": {"uniqueItems": True}}, contract.FORMATS)
    except NotImplementedError as error:
        assert "uniqueItems" in str(error)
    else:
        raise AssertionError("the keyword was ignored")
