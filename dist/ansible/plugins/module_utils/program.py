"""Calls the program `crm` on behalf of a module."""

from __future__ import annotations

import json
import os
import tempfile
import time
from collections.abc import Callable
from typing import Any, NamedTuple

from ansible.module_utils.basic import AnsibleModule

DONE = 0
NO_QUORUM = 5
NOT_RUNNING = 6
POLL_SECONDS = 0.5


class Answer(NamedTuple):
    code: int
    stdout: str
    stderr: str


class Crm:
    def __init__(self, module: AnsibleModule) -> None:
        self.module = module
        self.path = module.get_bin_path("crm", required=True)

    def run(self, *arguments: str, directory: str | None = None) -> Answer:
        command = [self.path, *arguments]
        return Answer(*self.module.run_command(command, cwd=directory, expand_user_and_vars=False))

    def run_with_file(self, text: str, command: str, *options: str) -> Answer:
        """The daemon maintains /etc/crm/cluster.yaml, so the text gets a private file."""
        with tempfile.TemporaryDirectory(dir=self.module.tmpdir) as directory:
            with open(os.path.join(directory, "cluster.yaml"), "w", encoding="utf-8") as file:
                file.write(text)
            return self.run(command, "cluster.yaml", *options, directory=directory)

    def require(self, answer: Answer, **result: Any) -> Answer:
        """Ends the module with crm's own message if the command has failed."""
        if answer.code != DONE:
            message = (answer.stderr or answer.stdout).strip()
            self.module.fail_json(msg=message, rc=answer.code, **result)
        return answer

    def status(self) -> dict[str, Any] | None:
        """None while the daemon is not running."""
        answer = self.run("status", "--json")
        if answer.code == NOT_RUNNING:
            return None
        return json.loads((answer if answer.code == NO_QUORUM else self.require(answer)).stdout)

    def wait_until(self, goal: str, is_reached: Callable[[dict[str, Any]], bool]) -> dict[str, Any]:
        """Polls the status for the module's `timeout`. A failure has the cluster's problems."""
        deadline = time.monotonic() + self.module.params["timeout"]
        while True:
            status = self.status()
            if status and is_reached(status):
                return status
            if time.monotonic() > deadline:
                problems = describe_problems(status) if status else ["crmd is not running"]
                self.module.fail_json(msg=f"timed out waiting until {goal}", problems=problems)
            time.sleep(POLL_SECONDS)


def describe_problems(status: dict[str, Any]) -> list[str]:
    serious = [problem for problem in status["problems"] if problem["gravity"] != "note"]
    fields = ("what", "why", "next")
    return ["; ".join(problem[it] for it in fields if problem.get(it)) for problem in serious]
