"""A site around the guide's view, which the test writes to views.py."""

import os
from importlib import import_module

from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.urls import path
from psycopg.conninfo import conninfo_to_dict

options = conninfo_to_dict(os.environ["DATABASE_URL"])
database = {"ENGINE": "django.db.backends.postgresql", "NAME": options.pop("dbname"), "OPTIONS": options}
settings.configure(DATABASES={"default": database | {"ATOMIC_REQUESTS": True}}, ROOT_URLCONF=__name__)
application = get_wsgi_application()
urlpatterns = [path("orders/<id>", import_module("shop.views").place)]
