"""Passes each request on to the application, and keeps nothing."""

from contextlib import closing
from http.client import HTTPConnection, HTTPException

from serving import serve


def forward_request(path):
    with closing(HTTPConnection("app", timeout=10)) as app:
        try:
            app.request("GET", path)
            answer = app.getresponse()
            body = answer.read()
        except HTTPException as error:
            raise OSError(repr(error)) from error
    if answer.status != 200:
        raise OSError(body.decode())
    return body


serve("front", forward_request)
