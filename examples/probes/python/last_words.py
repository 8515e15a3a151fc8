"""Says what went wrong, and in which line. Without it an exception that is no result of the WIT ends a call without a word, and so
does a value that is not of its type, whether it is answered or given to the host."""

import encodings.idna  # noqa: F401 - socket loads it at its first use, when there are no files
import os
import random
from types import FunctionType
from typing import Union, get_args, get_origin

from componentize_py_types import Err
from wit_world import imports
from wit_world.imports import host, types

# Calls on the way to a mistake that are named.
MOST_PLACES = 4

# Each instance begins with random.seed(), which would draw 2,496 bytes, each of them a step in a trace.
_seed = random.seed
random.seed = lambda a=None, version=2: _seed(os.urandom(8) if a is None else a, version)


def telling(interface):
    """For an exported class. What its methods did not mean to raise goes into the log, with its line, and from there into the
    error that the node and `muster plugin run` show."""
    _check_what_the_host_is_given()
    if missing := getattr(interface, "__abstractmethods__", None):
        raise TypeError(f"class {interface.__name__} has no method {', '.join(sorted(missing))}")
    for name, method in list(vars(interface).items()):
        declared = next((vars(base)[name] for base in interface.__mro__[1:] if name in vars(base)), None)
        if isinstance(method, FunctionType) and declared and not name.startswith("_"):
            setattr(interface, name, _telling(method, declared.__annotations__["return"]))
    return interface


def _telling(method, kind):
    def call(*arguments):
        try:
            answer = method(*arguments)
        except Err as error:
            if wrong := misfit(error.value, types.Fault, "Err.value"):
                _tell(f"{_places(error)}: TypeError: {wrong}")
            raise
        except Exception as error:
            hint = "; import it at the top level" if isinstance(error, ModuleNotFoundError) else ""
            _tell(f"{_places(error)}: {type(error).__name__}: {error}{hint}")
            raise
        if wrong := misfit(answer, kind, "answer"):
            code = method.__code__
            _tell(f"{_file(code)}, line {code.co_firstlineno}, {code.co_name}: TypeError: {wrong}")
        return answer

    return call


def _tell(text):
    host.log(host.Level.ERROR, text)


def _file(code):
    return code.co_filename.rsplit("/", 1)[-1]


def _places(error):
    """Where it was raised and who called that: the lines of the plugin's own files, the last one first."""
    own, places, step = __file__.rsplit("/", 1)[0], [], error.__traceback__
    while step:
        code = step.tb_frame.f_code
        if code.co_filename.startswith(own) and code.co_filename != __file__:
            places.insert(0, f"{_file(code)}, line {step.tb_lineno}, in {code.co_name}")
        step = step.tb_next
    return ", called from ".join(places[:MOST_PLACES])


def misfit(value, kind, name):
    """What is wrong with a value that cannot pass as one of this type; None when it can. The value itself, which may hold a
    secret, is not told."""
    parts, origin = get_args(kind), get_origin(kind)
    if origin is Union:
        cases = [part for part in parts if part is not type(None)]
        if value is None and len(cases) < len(parts):
            return None
        if len(cases) == 1 or type(value) in cases:
            return misfit(value, cases[0] if len(cases) == 1 else type(value), name)
        return _not(value, cases, name)
    if origin is list:
        if not isinstance(value, list):
            return _not(value, [list], name)
        # thousands of numbers are looked at in one go
        if set(map(type, value)) <= {parts[0]} and not hasattr(parts[0], "__dataclass_fields__"):
            return None
        return _first(misfit(item, parts[0], f"{name}[{at}]") for at, item in enumerate(value))
    if origin is tuple:
        if not isinstance(value, tuple):
            return _not(value, [tuple], name)
        if len(value) != len(parts):
            return f"{name} has {len(value)} parts, not {len(parts)}"
        return _first(misfit(item, part, f"{name}[{at}]") for at, (item, part) in enumerate(zip(value, parts)))
    if hasattr(kind, "__dataclass_fields__"):
        fields = {field: part.type for field, part in kind.__dataclass_fields__.items()}
        if not all(hasattr(value, field) for field in fields):
            return _not(value, [kind], name)
        return _first(misfit(getattr(value, field), part, f"{name}.{field}") for field, part in fields.items())
    fits = isinstance(value, (int, float) if kind is float else kind)
    return None if fits else _not(value, [kind], name)


def _first(all_wrong):
    return next((wrong for wrong in all_wrong if wrong), None)


def _not(value, kinds, name):
    return f"{name} is {None if value is None else type(value).__name__}, not {' or '.join(kind.__name__ for kind in kinds)}"


def _check_what_the_host_is_given():
    """Of the interfaces that the plugin has imported."""
    for module in [module for module in vars(imports).values() if hasattr(module, "__file__")]:
        for place in [module, *(one for one in vars(module).values() if isinstance(one, type))]:
            for name, function in list(vars(place).items()):
                # one that is checked already is of this module
                is_own = isinstance(function, FunctionType) and function.__module__ == module.__name__
                if is_own and not name.startswith("_"):
                    setattr(place, name, _checked(function))


def _checked(function):
    kinds = {name: kind for name, kind in function.__annotations__.items() if name != "return"}
    names = function.__code__.co_varnames

    def call(*given, **named):
        for name, value in [*zip(names, given), *named.items()]:
            if name in kinds and (wrong := misfit(value, kinds[name], name)):
                raise TypeError(f"{function.__name__}: {wrong}")
        return function(*given, **named)

    return call if kinds else function
