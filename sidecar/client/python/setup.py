# SPDX-License-Identifier: Apache-2.0
# Debian's setuptools has no annotations.
# mypy: disable-error-code=import, allow-subclassing-any
"""Build the single file as a package. PEP 561 lets only a package have the marker py.typed."""

from pathlib import Path
from typing import Any

from setuptools import setup
from setuptools.command.build_py import build_py


class BuildAsPackage(build_py):
    """An editable install does not call build_module, and imports the file where it is."""

    def build_module(self, module: str, module_file: str, package: Any) -> Any:
        built = super().build_module("__init__", module_file, module)
        Path(self.build_lib, module, "py.typed").touch()
        return built


# A wheel gets all files of build_lib. In the default one, a build of an older release may have left forgeyard.py.
setup(cmdclass={"build_py": BuildAsPackage}, options={"build": {"build_lib": "build/package"}})
