"""The result of hold as the decorator of a generator, whose body runs only after the call."""

import contextlib
import functools
from typing import Any, AsyncIterator, Callable, Iterator

import pytest

import forgeyard

PROD = "acme/environment:prod"
ADVICE = "Write `with forgeyard.hold"


def generate() -> Iterator[int]:
    yield 1


async def generate_async() -> AsyncIterator[int]:
    yield 1


def wrap(function: Callable[[], Any], convert: Callable[[Any], Any] = lambda result: result) -> Callable[[], Any]:
    @functools.wraps(function)
    def wrapper() -> Any:
        return convert(function())

    return wrapper


@pytest.mark.parametrize(
    "function",
    [
        generate,  # hold also gets these two if it stands below contextmanager or asynccontextmanager
        generate_async,
        functools.partial(generate),
        contextlib.contextmanager(generate),
        contextlib.asynccontextmanager(generate_async),
        wrap(contextlib.contextmanager(generate)),
    ],
)
def test_generator_is_rejected(function: Callable[[], Any]) -> None:
    with pytest.raises(TypeError, match=ADVICE):
        forgeyard.hold(PROD)(function)


@pytest.mark.parametrize("function", [generate, generate_async])
def test_generator_behind_a_decorator_is_rejected_at_the_call(function: Callable[[], Any]) -> None:
    decorated = forgeyard.hold(PROD, wait=600)(wrap(function))
    with pytest.raises(TypeError, match=ADVICE):
        decorated()


def test_decorator_that_runs_the_generator_is_accepted() -> None:
    decorated = forgeyard.hold(PROD, wait=600)(wrap(generate, list))
    assert decorated() == [1]
