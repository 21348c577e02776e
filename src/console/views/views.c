/* views.c - see views.h. */
#include "views.h"

const struct api_route views_routes[] = { { 0 } };

void views_open(struct api_context *ctx)
{
}

void views_close(struct api_context *ctx, void (*closed)(void *data), void *data)
{
    closed(data);
}
