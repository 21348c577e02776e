"""orders.py as a Celery task."""
from celery import Celery

import orders

app = Celery()
order = app.task(orders.order, name="order")
