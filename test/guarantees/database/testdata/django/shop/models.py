"""The model that the guide's view uses."""

from django.db import models


class Order(models.Model):
    id = models.TextField(primary_key=True)

    class Meta:
        app_label = "shop"
        db_table = "orders"
