// A preloaded library that makes soft RoCE respond as the provider of another card does. $CARD names the card:
//
//   e810      has no shared receive queue, and takes at most 101 bytes inline (irdma, generation 2)
//   broadcom  announces send with invalidate and refuses it, and takes at most 96 bytes inline. It garbles those, and
//             crashes in the poll after a queue pair with a shared receive queue has failed (bnxt_re, rdma-core 50.0)
//   iwarp     uses iWARP
//   mtu512    has a port with an MTU of 512 bytes
//   narrow    cannot receive full packets of the MTU that it announces, as behind a switch with a smaller one
//   small     has a shared receive queue of eight buffers
//   no-keys   announces memory windows, and has none left
//   dying     fails with its 20th queue pair, and reports how many were created, and how many stopped, between two polls
//   counting  has NVIDIA's ID, and reports its work requests and registrations when the program ends, and queries of its
//             port and path MTUs at once
//
// These read what was not offered to them, which the peer's card must refuse:
//
//   beyond    one byte behind an offer
//   late      an offer that it has reported as read
//   foreign   an offer that was made on another connection
//
// Kermes finds the functions of libibverbs with dlsym, so that is what this library replaces.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <infiniband/verbs.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static struct ibv_context *(*real_open_device)(struct ibv_device *);
static int (*real_query_device)(struct ibv_context *, struct ibv_device_attr *);
static int (*real_query_port)(struct ibv_context *, uint8_t, struct ibv_port_attr *);
static struct ibv_srq *(*real_create_srq)(struct ibv_pd *, struct ibv_srq_init_attr *);
static struct ibv_qp *(*real_create_qp)(struct ibv_pd *, struct ibv_qp_init_attr *);
static int (*real_modify_qp)(struct ibv_qp *, struct ibv_qp_attr *, int);
static int (*real_post_send)(struct ibv_qp *, struct ibv_send_wr *, struct ibv_send_wr **);
static struct ibv_mr *(*real_reg_mr_iova2)(struct ibv_pd *, void *, size_t, uint64_t, unsigned);
static int (*real_poll_cq)(struct ibv_cq *, int, struct ibv_wc *);
static int has_shared_pair_failed;
static unsigned pairs, created, stopped;
static unsigned posts, requests, signals, exposed_regions, ordered_regions;

static int is(const char *card) {
    const char *chosen = getenv("CARD");
    return chosen && !strcmp(chosen, card);
}

// Redirects a READ. Returns 0 if it must be dropped, so that its offer stays open.
static int misread(struct ibv_qp *pair, struct ibv_send_wr *read) {
    static struct ibv_send_wr first;
    static struct ibv_qp *first_pair;
    static int count;
    if (count++ == 0) {
        first = *read;
        first_pair = pair;
    }
    if (is("beyond"))
        read->wr.rdma.remote_addr++;
    if ((is("late") && count == 3) || is("foreign"))
        read->wr.rdma = first.wr.rdma;
    return !(is("foreign") && pair == first_pair);
}

static int post_send(struct ibv_qp *pair, struct ibv_send_wr *first, struct ibv_send_wr **bad) {
    posts++;
    for (*bad = first; *bad; *bad = (*bad)->next) {
        requests++;
        signals += !!((*bad)->send_flags & IBV_SEND_SIGNALED);
        if (is("broadcom") && (*bad)->opcode >= IBV_WR_LOCAL_INV)
            return EINVAL;
        if (is("broadcom") && (*bad)->send_flags & IBV_SEND_INLINE)
            memfrob((void *)(*bad)->sg_list->addr, (*bad)->sg_list->length);
        if ((*bad)->opcode == IBV_WR_RDMA_READ && !misread(pair, *bad))
            return 0;
    }
    return real_post_send(pair, first, bad);
}

static int poll_cq(struct ibv_cq *queue, int count, struct ibv_wc *completions) {
    if (is("broadcom") && has_shared_pair_failed) {
        signal(SIGSEGV, SIG_DFL);
        raise(SIGSEGV);
    }
    if (is("dying") && created + stopped > 0)
        fprintf(stderr, "created %u, stopped %u\n", created, stopped);
    created = stopped = 0;
    return is("dying") && pairs >= 20 ? -1 : real_poll_cq(queue, count, completions);
}

static struct ibv_mr *reg_mr_iova2(struct ibv_pd *domain, void *start, size_t length, uint64_t iova, unsigned access) {
    exposed_regions += !!(access & (IBV_ACCESS_REMOTE_READ | IBV_ACCESS_REMOTE_WRITE));
    ordered_regions += !(access & IBV_ACCESS_RELAXED_ORDERING);
    return real_reg_mr_iova2(domain, start, length, iova, access);
}

__attribute__((destructor)) static void report(void) {
    if (is("counting"))
        fprintf(stderr, "counted %u %u %u %u %u\n", posts, requests, signals, exposed_regions, ordered_regions);
}

static struct ibv_mw *no_window(struct ibv_pd *domain, enum ibv_mw_type type) {
    errno = ENOMEM;
    return NULL;
}

static struct ibv_context *open_device(struct ibv_device *device) {
    struct ibv_context *context = real_open_device(device);
    if (context) {
        real_post_send = context->ops.post_send;
        context->ops.post_send = post_send;
        real_poll_cq = context->ops.poll_cq;
        context->ops.poll_cq = poll_cq;
    }
    if (context && is("no-keys"))
        context->ops.alloc_mw = no_window;
    if (is("iwarp"))
        device->transport_type = IBV_TRANSPORT_IWARP;
    return context;
}

static int query_device(struct ibv_context *context, struct ibv_device_attr *attributes) {
    int result = real_query_device(context, attributes);
    if (is("e810")) {
        attributes->vendor_id = 0x8086;
        attributes->max_srq = attributes->max_srq_wr = attributes->max_srq_sge = 0;
    }
    if (is("counting"))
        attributes->vendor_id = 0x02c9;
    if (is("small"))
        attributes->max_srq_wr = 8;
    if (is("broadcom")) {
        attributes->vendor_id = 0x14e4;
        attributes->device_cap_flags |= IBV_DEVICE_MEM_MGT_EXTENSIONS;
    }
    return result;
}

static int query_port(struct ibv_context *context, uint8_t port, struct ibv_port_attr *attributes) {
    int result = real_query_port(context, port, attributes);
    if (is("mtu512"))
        attributes->active_mtu = attributes->max_mtu = IBV_MTU_512;
    if (is("counting"))
        fputs("the port is queried\n", stderr);
    return result;
}

static struct ibv_srq *create_srq(struct ibv_pd *domain, struct ibv_srq_init_attr *attributes) {
    if (!is("e810"))
        return real_create_srq(domain, attributes);
    errno = EOPNOTSUPP;
    return NULL;
}

static struct ibv_qp *create_qp(struct ibv_pd *domain, struct ibv_qp_init_attr *attributes) {
    pairs++;
    created++;
    if (attributes->cap.max_inline_data <= (is("e810") ? 101 : is("broadcom") ? 96 : UINT32_MAX))
        return real_create_qp(domain, attributes);
    errno = EINVAL;
    return NULL;
}

static int modify_qp(struct ibv_qp *pair, struct ibv_qp_attr *attributes, int mask) {
    if (is("narrow"))
        attributes->path_mtu = IBV_MTU_256;
    if (is("counting") && mask & IBV_QP_PATH_MTU)
        fprintf(stderr, "path MTU %d\n", 128 << attributes->path_mtu);
    if (mask & IBV_QP_STATE && attributes->qp_state == IBV_QPS_ERR) {
        has_shared_pair_failed |= !!pair->srq;
        stopped++;
    }
    return real_modify_qp(pair, attributes, mask);
}

void *dlsym(void *library, const char *name) {
    void *(*real_dlsym)(void *, const char *) = dlvsym(RTLD_NEXT, "dlsym", "GLIBC_2.34");
    void *found = real_dlsym(library, name);
#define REPLACE(function)                          \
    if (found && !strcmp(name, "ibv_" #function)) { \
        real_##function = found;                   \
        return function;                           \
    }
    REPLACE(open_device)
    REPLACE(query_device)
    REPLACE(query_port)
    REPLACE(create_srq)
    REPLACE(create_qp)
    REPLACE(modify_qp)
    REPLACE(reg_mr_iova2)
    return found;
}
