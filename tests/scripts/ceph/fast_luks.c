/* A library that ceph_test_librbd preloads, so that LUKS derives keys from passphrases in 1000 iterations.
 *
 * By default each derivation takes two CPU-seconds, and the encryption cases make hundreds. That work happens in the
 * client alone: the ciphers and the requests to the cluster stay the same. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stddef.h>
#include <stdint.h>

/* These are declared as in libcryptsetup.h, which the host need not have. */
#define CRYPT_PBKDF_NO_BENCHMARK 2
struct crypt_pbkdf_type {
    const char *type, *hash;
    uint32_t time_ms, iterations, max_memory_kb, parallel_threads, flags;
};

int crypt_format(void *device, const char *type, const char *cipher, const char *mode, const char *uuid,
                 const char *key, size_t key_size, void *params) {
    const struct crypt_pbkdf_type fast = {"pbkdf2", "sha256", 1, 1000, 0, 0, CRYPT_PBKDF_NO_BENCHMARK};
    int (*set_type)(void *, const struct crypt_pbkdf_type *) = dlsym(RTLD_NEXT, "crypt_set_pbkdf_type");
    __typeof__(crypt_format) *format = dlsym(RTLD_NEXT, "crypt_format");
    int result = set_type(device, &fast);
    return result < 0 ? result : format(device, type, cipher, mode, uuid, key, key_size, params);
}
