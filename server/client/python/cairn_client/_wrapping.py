"""Gives a client's method the name, the help and the signature of the shared method that it drives."""
import functools
import inspect
import typing
from typing import Any


def describe(wrapper: Any, method: Any, iterator: Any = None) -> None:
    """With `iterator`, the wrapper returns that instead of the method's pages."""
    functools.update_wrapper(wrapper, method)
    del wrapper.__wrapped__  # a mock would follow it, and take a blocking method for an async one
    signature = inspect.signature(method)
    if iterator is not None:
        signature = signature.replace(return_annotation=iterator[typing.get_args(signature.return_annotation)])
    wrapper.__signature__ = signature
    wrapper.__annotations__ = method.__annotations__ | {"return": signature.return_annotation}
