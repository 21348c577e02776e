views_sources = files('views.c')
