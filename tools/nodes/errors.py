"""The message, JSON and exit code for an error that prevents a node from running.

This module avoids importing the node's modules, which would take a second.
"""

from cluster.node.errors import EXIT_CONFIGURATION, EXIT_DATA_REFUSED, EXIT_STORAGE_FAILED, NodeError
from datastore.errors import DatastoreError, InsecurePermissions, StorageFailed, UnusableKey
from tools.output import ExitCode, Output, reason_of


def node_exit_code_of(error: NodeError | DatastoreError) -> int:
    """The exit code of `watchword serve`."""
    match error:
        case NodeError():
            return error.exit_code
        case InsecurePermissions() | UnusableKey():
            return EXIT_CONFIGURATION
        case StorageFailed():
            return EXIT_STORAGE_FAILED
        case _:
            return EXIT_DATA_REFUSED


def print_node_error(error: NodeError | DatastoreError, output: Output, code: int | None = None) -> int:
    """Print the error and return `code`, or the exit code of `watchword serve` if there is none."""
    code = node_exit_code_of(error) if code is None else code
    document = {"error": reason_of(error), "message": error.problem, "advice": error.advice, "exit_code": code}
    output.write_error(document, str(error))
    return code


def print_files_error(error: NodeError | DatastoreError, output: Output) -> ExitCode:
    """Print the error of a command that creates or changes a node's files, and return a standard exit code."""
    is_wrong_use = node_exit_code_of(error) == EXIT_CONFIGURATION
    code = ExitCode.WRONG_USE if is_wrong_use else ExitCode.UNEXPECTED
    print_node_error(error, output, code)
    return code
