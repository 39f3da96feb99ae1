"""Prints the public interface of the Python package as JSON, for python.ts.

It reads the source with `ast` and imports nothing of the package, so that it needs neither Django
nor any other dependency. Its argument is the folder that contains the package.
"""

import argparse
import ast
import json
import re
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from types import SimpleNamespace
from typing import Any

#: A module without `__all__` exports everything that it declares without an underscore.
PUBLIC_MODULES = (
    "trilog",
    "trilog.outbox",
    "trilog.django",
    "trilog.django.backend",
    "trilog.testing",
    "trilog.testing.plugin",
)
CONTEXTS = {"__enter__": "with", "__aenter__": "async with"}
LINE_WIDTH = 100

Json = dict[str, Any]
Function = ast.FunctionDef | ast.AsyncFunctionDef


@dataclass(frozen=True)
class Module:
    package: str
    lines: tuple[str, ...]
    tree: ast.Module

    def comment_above(self, node: ast.stmt) -> str:
        """Returns the `#:` comment that documents an attribute or an alias, as in Sphinx."""
        first = node.lineno - 1
        while self.lines[first - 1].lstrip().startswith("#:"):
            first -= 1
        return " ".join(line.strip()[2:].strip() for line in self.lines[first : node.lineno - 1])


@dataclass(frozen=True)
class Declaration:
    name: str
    module: Module
    node: ast.stmt


@cache
def read_module(name: str) -> Module:
    path = Path(sys.argv[1], *name.split("."))
    file = path / "__init__.py" if path.is_dir() else path.with_suffix(".py")
    source = file.read_text(encoding="utf-8")
    package = name if path.is_dir() else name.rpartition(".")[0]
    return Module(package, tuple(source.split("\n")), ast.parse(source))


def name_of(node: ast.stmt) -> str | None:
    if isinstance(node, ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef):
        return node.name
    if isinstance(node, ast.TypeAlias):
        return node.name.id
    if isinstance(node, ast.Assign):
        return ast.unparse(node.targets[0])
    return ast.unparse(node.target) if isinstance(node, ast.AnnAssign) else None


def resolve(module: Module, name: str) -> Declaration | None:
    """Follows imports to the declaration of a name. Returns None if it is not in the package."""
    for node in reversed(module.tree.body):
        if name_of(node) == name:
            return Declaration(name, module, node)
        for imported in node.body if isinstance(node, ast.If) else [node]:
            is_relative = isinstance(imported, ast.ImportFrom) and imported.level > 0
            if is_relative and name in [alias.name for alias in imported.names]:
                package = module.package.rsplit(".", imported.level - 1)[0]
                path = f"{package}.{imported.module}" if imported.module else package
                return resolve(read_module(path), name)
    return None


def exports_of(module: Module) -> list[Declaration]:
    names = [name for node in module.tree.body if (name := name_of(node)) and name[0] != "_"]
    if listed := resolve(module, "__all__"):
        names = ast.literal_eval(listed.node.value)
    return [resolve(module, name) for name in names]


def text_of(node: ast.expr) -> str:
    """Returns an annotation or a value, without the quotes of a forward reference."""
    text = ast.unparse(node).replace("builtins.", "").replace("'", '"')
    return re.sub(r'^"([A-Za-z_.]+\[.*|[A-Z][a-z]\w+( \|.*)?)"$', r"\1", text)


def parameters_of(arguments: ast.arguments) -> list[str]:
    def text(argument: ast.arg, default: ast.expr | None = None) -> str:
        annotation = f": {text_of(argument.annotation)}" if argument.annotation else ""
        return argument.arg + annotation + (f" = {text_of(default)}" if default else "")

    positional = [*arguments.posonlyargs, *arguments.args]
    defaults = [None] * (len(positional) - len(arguments.defaults)) + arguments.defaults
    texts = list(map(text, positional, defaults, strict=False))
    if any(argument.arg != "self" for argument in arguments.posonlyargs):
        texts.insert(len(arguments.posonlyargs), "/")
    if arguments.vararg or arguments.kwonlyargs:
        texts.append(f"*{text(arguments.vararg) if arguments.vararg else ''}")
    texts += map(text, arguments.kwonlyargs, arguments.kw_defaults, strict=False)
    if arguments.kwarg:
        texts.append(f"**{text(arguments.kwarg)}")
    return [text for text in texts if text != "self"]


def signature_of(function: Function, name: str) -> str:
    is_constructor = function.name == "__init__"
    head = f"async {name}" if isinstance(function, ast.AsyncFunctionDef) else name
    tail = "" if is_constructor or not function.returns else f" -> {text_of(function.returns)}"
    parameters = parameters_of(function.args)
    line = f"{head}({', '.join(parameters)}){tail}"
    if len(line) <= LINE_WIDTH:
        return line
    return "\n".join([f"{head}(", *(f"    {parameter}," for parameter in parameters), f"){tail}"])


def decorators_of(function: Function) -> list[str]:
    return [ast.unparse(decorator).rpartition(".")[2] for decorator in function.decorator_list]


def describe_function(name: str, scope: list[ast.stmt]) -> Json:
    """The implementation of overloads has the docstring, and cannot be called as it is declared."""
    functions = [node for node in scope if name_of(node) == name]
    overloads = [function for function in functions if "overload" in decorators_of(function)]
    signatures = [signature_of(function, name) for function in overloads or functions]
    return {"name": name, "signatures": signatures, "doc": ast.get_docstring(functions[-1])}


def bases_of(declaration: Declaration) -> list[Declaration]:
    names = [ast.unparse(base).partition("[")[0] for base in declaration.node.bases]
    bases = [resolve(declaration.module, name) for name in names]
    return [base for base in bases if base and isinstance(base.node, ast.ClassDef)]


def lineage_of(declaration: Declaration) -> Iterator[Declaration]:
    """Yields a class and its bases in the package, each before its own bases."""
    yield declaration
    for base in bases_of(declaration):
        yield from lineage_of(base)


def constructor_of(declaration: Declaration) -> Function | None:
    return next((node for node in declaration.node.body if name_of(node) == "__init__"), None)


def dataclass_constructor_of(node: ast.ClassDef) -> Function:
    fields = [ast.unparse(field) for field in node.body if isinstance(field, ast.AnnAssign)]
    if any("kw_only=True" in ast.unparse(decorator) for decorator in node.decorator_list):
        fields.insert(0, "*")
    return ast.parse(f"def __init__({', '.join(fields)}): ...").body[0]


def attributes_of(declaration: Declaration) -> Iterator[Json]:
    """Yields the fields and properties of a class, and what its constructor assigns to `self`."""
    constructor = constructor_of(declaration)
    arguments = [*constructor.args.args, *constructor.args.kwonlyargs] if constructor else []
    types = {argument.arg: argument.annotation for argument in arguments}
    for node in declaration.node.body:
        if isinstance(node, ast.AnnAssign):
            yield {
                "name": name_of(node),
                "type": text_of(node.annotation),
                "default": node.value and text_of(node.value),
                "doc": declaration.module.comment_above(node),
            }
        elif isinstance(node, ast.FunctionDef) and is_property(node):
            yield {"name": node.name, "type": text_of(node.returns), "doc": ast.get_docstring(node)}
    for node in constructor.body if constructor else []:
        if (name_of(node) or "").startswith("self."):
            annotation = getattr(node, "annotation", None) or types.get(ast.unparse(node.value))
            yield {
                "name": name_of(node).removeprefix("self."),
                "type": annotation and text_of(annotation),
                "doc": declaration.module.comment_above(node),
            }


def is_property(function: Function) -> bool:
    return not {"property", "cached_property"}.isdisjoint(decorators_of(function))


def describe_class(declaration: Declaration, exported: set[str]) -> Json:
    """The members of a base that is not exported are listed as the class's own."""
    lineage = list(lineage_of(declaration))
    parents = [base.name for base in bases_of(declaration) if base.name in exported]
    inherited = {one.name for base in lineage if base.name in parents for one in lineage_of(base)}
    attributes: dict[str, Json] = {}
    methods: dict[str, Json] = {}
    for owner in (one for one in lineage if one.name not in inherited):
        for attribute in attributes_of(owner):
            attributes.setdefault(attribute["name"], attribute)
        for node in owner.node.body:
            if isinstance(node, Function) and node.name not in attributes:
                methods.setdefault(node.name, describe_function(node.name, owner.node.body))
    constructor = next(filter(None, map(constructor_of, lineage)), None)
    constructor = constructor or dataclass_constructor_of(declaration.node)
    return {
        "name": declaration.name,
        "signatures": [signature_of(constructor, declaration.name)],
        "contexts": [words for name, words in CONTEXTS.items() if name in methods],
        "doc": ast.get_docstring(declaration.node),
        "kind": kind_of(lineage),
        "parents": parents,
        "attributes": [member for name, member in attributes.items() if name[0] != "_"],
        "methods": [member for name, member in methods.items() if name[0] != "_"],
    }


def kind_of(lineage: list[Declaration]) -> str:
    bases = [ast.unparse(base) for owner in lineage for base in owner.node.bases]
    if "TypedDict" not in bases:
        return "class"
    return "dictionary" if lineage[0].name.endswith("Dict") else "options"


def describe(declaration: Declaration, exported: set[str]) -> Json:
    name, module, node = declaration.name, declaration.module, declaration.node
    if isinstance(node, ast.ClassDef):
        return describe_class(declaration, exported)
    if isinstance(node, Function):
        return {**describe_function(name, module.tree.body), "kind": "function"}
    alias = f"{name} = {text_of(node.value)}"
    return {"name": name, "signatures": [alias], "doc": module.comment_above(node), "kind": "alias"}


def describe_export(module: str, declaration: Declaration, exported: set[str]) -> Json:
    """A default that names a constant of the package is shown with its value."""

    def value_of(name: re.Match[str]) -> str:
        constant = resolve(declaration.module, name[0])
        return text_of(constant.node.value) if constant else name[0]

    described = describe(declaration, exported)
    signatures = [re.sub(r"(?<= = )[A-Z_]+\b", value_of, one) for one in described["signatures"]]
    return {**described, "signatures": signatures, "module": module}


def unexported_types(exported: set[str]) -> Iterator[Declaration]:
    """Yields the aliases and the dictionaries of options that signatures may name."""
    root = Path(sys.argv[1])
    for file in sorted(root.glob("trilog/**/_[a-z]*.py")):
        module = read_module(".".join(file.relative_to(root).with_suffix("").parts))
        for node in module.tree.body:
            name = name_of(node) or ""
            if name in exported or not re.fullmatch(r"[A-Z][a-z]\w+", name):
                continue
            declaration = Declaration(name, module, node)
            if isinstance(node, ast.ClassDef):
                if kind_of(list(lineage_of(declaration))) == "options":
                    yield declaration
            elif not isinstance(node.value, ast.Call):
                yield declaration


def define_functions(*paths: str) -> Json:
    """Defines functions such as `trilog.__main__:_parser` without importing their modules."""
    # The reference prints no defaults of flags, so their class need not be imported.
    namespace: Json = {"argparse": argparse, "WorkerOptions": SimpleNamespace(hard_timeout=None)}
    for path in paths:
        module, _, name = path.partition(":")
        node = resolve(read_module(module), name).node
        exec(compile(ast.Module([node], []), module, "exec"), namespace)
    return namespace


def describe_command(name: str, parser: argparse.ArgumentParser) -> Json:
    arguments = [
        {
            "name": " ".join(filter(None, [*action.option_strings, metavar_of(action)])),
            "help": action.help,
        }
        for action in parser._actions
        if action.dest != "help"
    ]
    return {"name": name, "doc": parser.description, "arguments": arguments}


def metavar_of(action: argparse.Action) -> str:
    if action.nargs == 0:
        return ""
    metavar = str(action.metavar or action.dest.upper())
    return {"+": f"{metavar}...", "*": f"[{metavar}...]"}.get(str(action.nargs), metavar)


def commands() -> Iterator[Json]:
    functions = define_functions(
        "trilog.__main__:_parser",
        "trilog._supervisor.command:add_worker_flags",
        "trilog.django._worker:add_queue_arguments",
    )
    main = functions["_parser"]()
    for name, parser in main._actions[-1].choices.items():
        yield describe_command(f"{main.prog} {name}", parser)
    for file in sorted(Path(sys.argv[1], "trilog/django/management/commands").glob("[a-z]*.py")):
        module = f"trilog.django.management.commands.{file.stem}"
        namespace = {**functions, "BaseCommand": object, "Any": Any}
        node = resolve(read_module(module), "Command").node
        exec(compile(ast.Module([node], []), module, "exec"), namespace)
        command = namespace["Command"]()
        parser = argparse.ArgumentParser(description=command.help)
        command.add_arguments(parser)
        yield describe_command(f"manage.py {file.stem}", parser)


def main() -> None:
    exports = [(name, one) for name in PUBLIC_MODULES for one in exports_of(read_module(name))]
    exported = {declaration.name for _, declaration in exports}
    interface = {
        "exports": [describe_export(module, one, exported) for module, one in exports],
        "types": [describe(one, exported) for one in unexported_types(exported)],
        "commands": list(commands()),
    }
    json.dump(interface, sys.stdout)


if __name__ == "__main__":
    main()
