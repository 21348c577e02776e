"""orders.py as a Celery task. A worker has no port, so it is not registered.

    celery --app tasks --broker redis://localhost worker
"""
from celery import Celery

import orders

app = Celery()
order = app.task(orders.order, name="order")
