// The allocator of one libnghttp2 session. The library keeps a buffer of 16 KiB for the frame that
// it sends, and some versions a table of 4 KiB for streams. These get pages of their own, which an
// idle connection returns to the kernel, unless one page is larger than they are.
//
// For one thread. It outlives its session.
#pragma once

#include <cstddef>
#include <span>

#include <nghttp2/nghttp2.h>

namespace cairn::server::etcd {

class Http2Memory {
 public:
    // Like nghttp2_session_server_new2(). To be called once.
    int new_session(nghttp2_session** session, const nghttp2_session_callbacks* callbacks,
                    void* user, const nghttp2_option* options);
    // Only while nghttp2_session_want_write() is false, and not within a callback.
    void trim();
    // How much more a session needs on this kernel than on one with pages of 4 KiB.
    static std::size_t large_page_bytes();

 private:
    // Like realloc(3), calloc(3) and free(3).
    static void* resize(void* block, std::size_t bytes, void* self);
    static void* allocate_zeroed(std::size_t count, std::size_t item_bytes, void* self);
    static void release(void* block, void* self);
    void forget(const void* block);

    // Empty if the library has no such block, or has replaced it.
    std::span<char> frame_;
    std::span<char> table_;
    bool is_creating_ = true;
};

}  // namespace cairn::server::etcd
