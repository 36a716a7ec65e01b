"""HTTP clients that follow the redirect after a form of the sign-in page, but not the one to the application."""

from typing import Any

import httpx

ACCEPT = {"accept": "text/html,*/*;q=0.8"}


def _next_page(answer: httpx.Response) -> httpx.Request | None:
    return answer.next_request if "/answer?view=" in answer.headers.get("location", "") else None


class AsyncBrowser(httpx.AsyncClient):
    async def send(self, request: httpx.Request, **options: Any) -> httpx.Response:
        request.headers.update(ACCEPT)
        answer = await super().send(request, **options)
        return await super().send(following) if (following := _next_page(answer)) else answer


class SyncBrowser(httpx.Client):
    def send(self, request: httpx.Request, **options: Any) -> httpx.Response:
        request.headers.update(ACCEPT)
        answer = super().send(request, **options)
        return super().send(following) if (following := _next_page(answer)) else answer
