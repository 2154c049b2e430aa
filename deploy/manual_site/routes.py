"""The pages about routes and schemas, in Markdown, from the OpenAPI document."""
import json
from collections.abc import Iterator
from typing import Any

from .links import ManualError
from .pages import fenced
from .reference import link_to, table
from .route_examples import command_of

Json = dict[str, Any]
LIMITS = {"minimum": "at least {}", "maximum": "at most {}", "minLength": "length at least {}",
          "maxLength": "length at most {}", "minItems": "at least {} items", "maxItems": "at most {} items",
          "pattern": "matches `{}`", "format": "format {}", "contentEncoding": "in {}", "default": "default `{}`"}


def type_of(schema: Json | bool) -> str:
    if isinstance(schema, bool):
        return "any" if schema else "not allowed"
    if "$ref" in schema:
        kind = link_to(schema["$ref"].rpartition("/")[2], page="schemas.md")
    elif "enum" in schema or "const" in schema:
        kind = " or ".join(f"`{json.dumps(value)}`" for value in schema.get("enum") or [schema["const"]])
    elif "items" in schema:
        kind = f"array of {type_of(schema['items'])}"
    elif isinstance(schema.get("additionalProperties"), dict):
        kind = f"map of {type_of(schema['additionalProperties'])}"
    elif "type" in schema:
        kind = schema["type"] if isinstance(schema["type"], str) else " or ".join(schema["type"])
    elif choices := schema.get("oneOf") or schema.get("anyOf"):
        kind = " or ".join(map(type_of, choices))
    else:
        kind = " and ".join(map(type_of, schema.get("allOf", []))) or ("object" if "properties" in schema else "any")
    limits = [text.format(schema[key]) for key, text in LIMITS.items() if key in schema]
    return ", ".join([kind, *limits]).replace(" 1 items", " 1 item")


class Api:
    def __init__(self, text: str) -> None:
        self.document: Json = json.loads(text)

    def resolved(self, item: Json) -> Json:
        if "$ref" not in item:
            return item
        target = self.document
        for key in item["$ref"].split("/")[1:]:
            if key not in target:
                raise ManualError(f"/openapi.json lacks {item['$ref']}")
            target = target[key]
        return {**target, **item}

    def meaning(self, schema: Json) -> str:
        return str(self.resolved(schema).get("description", ""))

    def fields(self, schema: Json, prefix: str = "") -> Iterator[tuple[str, str, str]]:
        """Also those of nested objects that have no name of their own."""
        for name, field in schema.get("properties", {}).items():
            required = " (required)" if name in schema.get("required", []) else ""
            yield f"`{prefix}{name}`{required}", type_of(field), self.meaning(field) if isinstance(field, dict) else ""
            if isinstance(field, dict):
                yield from self.fields(field, f"{prefix}{name}.")
        if isinstance(schema.get("items"), dict):
            yield from self.fields(schema["items"], f"{prefix.removesuffix('.')}[].")
        for part in schema.get("allOf", []):
            yield from self.fields(part if prefix else self.resolved(part), prefix)

    def bodies(self, item: Json) -> str:
        return "<br>".join(f"`{media}`" + (f": {type_of(body['schema'])}" if body.get("schema") else "")
                           for media, body in item.get("content", {}).items())

    def operation(self, title: str, operation: Json, shared_parameters: list[Json]) -> Iterator[str]:
        yield f"## `{title}`\n\n{operation['summary']}.\n\n{operation.get('description', '')}\n"
        if operation.get("security") in ([], [{}]):
            yield "This route needs no token.\n"
        parameters = [*map(self.resolved, [*shared_parameters, *operation.get("parameters", [])])]
        inputs = [self.resolved(operation.get("requestBody", {})), *(each for each in parameters if each["in"] == "query")]
        method, path = title.split()
        if command := command_of(method, path, operation, any(each.get("required") for each in inputs)):
            yield fenced(command, "sh")
        yield table(("parameter", "in", "type", "meaning"), (
            (f"`{each['name']}`" + (" (required)" if each.get("required") else ""), each["in"],
             type_of(each.get("schema", {})), each.get("description") or self.meaning(each.get("schema", {})))
            for each in parameters))
        if body := self.resolved(operation.get("requestBody", {})):
            yield f"**Request body**{'' if body.get('required') else ' (optional)'}. {body.get('description', '')}\n"
            yield self.bodies(body) + "\n"
            schemas = (self.resolved(content.get("schema", {})) for content in body["content"].values())
            # Several media types can share one schema, whose table must appear only once.
            yield from dict.fromkeys(table(("field", "type", "meaning"), self.fields(schema)) for schema in schemas)
        rows = []
        for status, listed in operation["responses"].items():
            response = self.resolved(listed)
            headers = ", ".join(link_to("Response headers", name) for name in response.get("headers", {}))
            meaning = response["description"] + (headers and f"<br>Headers: {headers}")
            rows.append((status.replace("default", "other"), meaning, self.bodies(response)))
        yield table(("status", "meaning", "body"), rows)

    def routes_page(self) -> str:
        operations = [(f"{method.upper()} {path}", operation, item.get("parameters", []))
                      for path, item in self.document["paths"].items()
                      for method, operation in item.items() if isinstance(operation, dict)]
        headers = {(f"`{name}`", type_of(self.resolved(header).get("schema", {})), self.meaning(header))
                   for _, operation, _ in operations for response in operation["responses"].values()
                   for name, header in self.resolved(response).get("headers", {}).items()}
        return "\n".join([
            "# All routes\n\nThese are the routes of `GET /openapi.json`. Start with [HTTP API](../http.md).",
            "The commands need [`$BASE`](../examples.md). Set their other variables, such as `$index`, yourself.\n",
            *(f"{scheme.get('description', '')}\n" for scheme in self.document["components"]["securitySchemes"].values()),
            *(part for each in operations for part in self.operation(*each)),
            "## Response headers\n", table(("header", "type", "meaning"), sorted(headers))])

    def schemas_page(self) -> str:
        parts = ["# All schemas\n\nThese are the JSON bodies and messages of the [routes](routes.md).\n"]
        for name, schema in sorted(self.document["components"]["schemas"].items()):
            parts += [f"## {name}\n\n{schema.get('description', '')}\n\nType: {type_of(schema)}\n",
                      table(("field", "type", "meaning"), self.fields(schema)),
                      # A table can't show conditions between fields.
                      "<details><summary>JSON Schema</summary>\n", fenced(json.dumps(schema, indent=2)), "</details>\n"]
        return "\n".join(parts)
