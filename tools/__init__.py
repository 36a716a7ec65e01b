"""The `watchword` command."""

import os

# gRPC would restart its threads in a forked process, where they can abort it even if it makes no call. Its support for
# forks doesn't cover grpc.aio. It reads this variable when it is imported.
os.environ.setdefault("GRPC_ENABLE_FORK_SUPPORT", "0")
