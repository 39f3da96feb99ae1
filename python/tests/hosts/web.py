"""Views that add a job and answer with its result, for WSGI and ASGI."""

import time

from django.core.asgi import get_asgi_application
from django.core.wsgi import get_wsgi_application
from django.http import HttpResponse
from django.urls import path

import trilog
from hosts.tasks import double, doubles

wsgi, asgi = get_wsgi_application(), get_asgi_application()
async_doubles = trilog.AsyncClient(timeout=5).queue("doubles")

# A server that imports the application before it forks then has open connections.
doubles.add(0)
double.enqueue(0)


def with_task(request, number):
    result = double.enqueue(number)
    while not result.is_finished:
        time.sleep(0.05)
        result.refresh()
    return HttpResponse(result.return_value)


def with_client(request, number):
    return HttpResponse(doubles.add(number).result())


async def with_async_client(request, number):
    return HttpResponse(await (await async_doubles.add(number)).result())


urlpatterns = [
    path("task/<int:number>", with_task),
    path("Client/<int:number>", with_client),
    path("AsyncClient/<int:number>", with_async_client),
]
