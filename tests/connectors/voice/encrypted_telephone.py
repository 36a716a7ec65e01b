"""A telephone that takes only calls with encrypted sound, and presses #: `python -m … PORT`.

It is a process of its own, because the SIP library runs once in a process.
"""

import asyncio
import sys

from baresip import Account, Call, Config, Event, Runtime, StackEvent, UserAgent

HOST = "127.0.0.1"


async def main(port: int) -> None:
    runtime = Runtime()
    await runtime.start(Config(net_interface=HOST, extra_config_text=f"sip_listen {HOST}:{port}\n"))
    account = Account("telephone", HOST, "", reg_interval=0, media_encryption="srtp", extra_params=("catchall=yes",))
    telephone = await UserAgent.create(runtime, account)
    tasks = set()

    def start(work: object) -> None:
        tasks.add(asyncio.ensure_future(work))  # type: ignore[arg-type]

    def on_incoming(call: Call) -> None:
        def on_event(event: StackEvent) -> None:
            if event.event is Event.CALL_ESTABLISHED:
                start(call.send_dtmf("#"))

        call.on(on_event)
        start(call.answer())

    telephone.on_incoming(on_incoming)
    sys.stdout.write("ready\n")
    sys.stdout.flush()
    await asyncio.get_running_loop().run_in_executor(None, sys.stdin.read)
    await runtime.close()


if __name__ == "__main__":
    asyncio.run(main(int(sys.argv[1])))
