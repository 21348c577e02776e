/* walk.c - a subtree of znodes. */
#include "walk.h"

#define AHEAD 256 /* lists of children that are asked for at a time */

/* A znode that was seen in its parent's list. */
struct walk_place {
    char *path;
    struct zk_result children;
    bool asked;
};

/* A stack: the last place is the next to be visited. */
struct walk_places VEC(struct walk_place *);

static void place_free(struct walk_place *p)
{
    zk_result_done(&p->children);
    free(p->path);
    free(p);
}

static struct walk_place *place_new(const char *parent, const char *name)
{
    struct walk_place *p = x_calloc(1, sizeof(*p));
    p->path = x_asprintf("%s/%s", strcmp(parent, "/") == 0 ? "" : parent, name);
    return p;
}

/* Asks for the lists that are needed next, in that order. */
static int ask_ahead(struct zk *z, struct walk_places *todo)
{
    for (size_t n = 0; n < AHEAD && n < todo->len; n++) {
        struct walk_place *p = todo->items[todo->len - 1 - n];
        if (p->asked)
            continue;
        int err = quoll_get_children(z->client, p->path, NULL, NULL, zk_answer, &p->children);
        if (err)
            return err;
        p->asked = true;
    }
    return 0;
}

/* The children of the next place. A lost connection is made again by the client, and costs the
 * question only. */
static int next_children(struct zk *z, struct walk_places *todo)
{
    struct walk_place *next = todo->items[todo->len - 1];
    for (;;) {
        int err = ask_ahead(z, todo);
        if (!err)
            err = zk_wait(z, 0, &next->children);
        if (err != QUOLL_CONNECTION_LOSS && err != QUOLL_SESSION_EXPIRED)
            return err;
        zk_result_done(&next->children);
        next->asked = false;
    }
}

int zk_walk(struct zk *z, const char *root, bool (*visit)(const char *path, void *data), void *data)
{
    struct walk_places todo = { 0 };
    struct walk_place *first = x_calloc(1, sizeof(*first));
    int code = EXIT_OK;
    bool go_on = true;

    first->path = x_strdup(root);
    VEC_PUSH(&todo, first);
    while (todo.len && go_on) {
        int err = next_children(z, &todo);
        struct walk_place *p = todo.items[todo.len - 1];
        if (err && (err != QUOLL_NO_NODE || strcmp(p->path, root) == 0)) { /* below the root it may just have gone */
            code = zk_complain(z, err, p->path);
            break;
        }
        todo.len--;
        go_on = err || visit(p->path, data);
        for (size_t i = p->children.children.len; i-- > 0 && go_on;)
            VEC_PUSH(&todo, place_new(p->path, p->children.children.items[i]));
        place_free(p);
    }
    if (todo.len)
        zk_end_client(z); /* answers are still under way to what is freed here */
    while (todo.len)
        place_free(todo.items[--todo.len]);
    VEC_DONE(&todo);
    return code;
}
