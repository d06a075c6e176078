"""Adjusts the requests that .ci/schemathesis generates."""

import os

import schemathesis

LOCAL_ADDRESS = os.environ["LOCAL_ADDRESS"]


@schemathesis.hook
def before_call(context, case, kwargs):
    # Nodes connect to the address of a new super or validator. A generated one could be somebody else's machine.
    if isinstance(case.body, dict) and isinstance(case.body.get("address"), str):
        case.body["address"] = LOCAL_ADDRESS
    # A stream that follows new events never ends.
    if case.operation.path in ("/v1/events", "/v1/records/watch"):
        case.query = {**(case.query or {}), "follow": "false"}
