"""The client library of Watchword.

- `watchword.client.Client` calls a cluster from asyncio, `watchword.blocking.BlockingClient` from other programs.
- `watchword.profile` reads the file that names the cluster's nodes and the client's certificate.
- `watchword.errors` has the exceptions that calls raise.
- `watchword.v1` has the messages of the contract, generated from `proto/`.
"""
