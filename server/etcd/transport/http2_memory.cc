#include "server/etcd/transport/http2_memory.h"

#include <algorithm>
#include <cerrno>
#include <cstdlib>

#include <spdlog/spdlog.h>
#include <sys/mman.h>
#include <unistd.h>

namespace cairn::server::etcd {
namespace {

// The default payload of RFC 9113 §4.2, a frame's header, and the length of its padding.
constexpr std::size_t frame_buffer_bytes = 16'384 + 9 + 1;

std::size_t memory_page_bytes() {
    return static_cast<std::size_t>(::getpagesize());
}

// Empty if there is no memory.
std::span<char> allocate_pages(std::size_t bytes) {
    bytes += (memory_page_bytes() - bytes % memory_page_bytes()) % memory_page_bytes();
    // Some builds of jemalloc replace free() but not aligned_alloc().
    void* pages = nullptr;
    if (::posix_memalign(&pages, memory_page_bytes(), bytes) != 0) {
        return {};
    }
    return {static_cast<char*>(pages), bytes};
}

// They stay allocated, and read as zeros.
void return_pages(std::span<char> pages) {
    if (!pages.empty() && ::madvise(pages.data(), pages.size(), MADV_DONTNEED) != 0) {
        spdlog::debug("can't return the memory of an idle connection: errno {}", errno);
    }
}

}  // namespace

int Http2Memory::new_session(nghttp2_session** session, const nghttp2_session_callbacks* callbacks,
                             void* user, const nghttp2_option* options) {
    const auto allocate = [](std::size_t bytes, void* /*self*/) { return std::malloc(bytes); };
    nghttp2_mem functions{this, allocate, release, allocate_zeroed, resize};
    const int result = nghttp2_session_server_new3(session, callbacks, user, options, &functions);
    is_creating_ = false;
    return result;
}

void Http2Memory::trim() {
    return_pages(frame_);
    if (std::ranges::all_of(table_, [](char byte) { return byte == 0; })) {
        return_pages(table_);
    }
}

std::size_t Http2Memory::large_page_bytes() {
    return std::min(memory_page_bytes(), frame_buffer_bytes) - 4096;
}

void* Http2Memory::resize(void* block, std::size_t bytes, void* self) {
    Http2Memory& memory = *static_cast<Http2Memory*>(self);
    if (memory.is_creating_ && block == nullptr && bytes == frame_buffer_bytes &&
        memory_page_bytes() <= bytes) {
        memory.frame_ = allocate_pages(bytes);
        return_pages(memory.frame_);  // most frames touch only the first page
        return memory.frame_.data();
    }
    memory.forget(block);
    return std::realloc(block, bytes);
}

void* Http2Memory::allocate_zeroed(std::size_t count, std::size_t item_bytes, void* self) {
    Http2Memory& memory = *static_cast<Http2Memory*>(self);
    if (memory.is_creating_ && count * item_bytes == memory_page_bytes()) {
        memory.table_ = allocate_pages(memory_page_bytes());
        std::ranges::fill(memory.table_, 0);
        return memory.table_.data();
    }
    return std::calloc(count, item_bytes);
}

void Http2Memory::release(void* block, void* self) {
    static_cast<Http2Memory*>(self)->forget(block);
    std::free(block);
}

void Http2Memory::forget(const void* block) {
    for (std::span<char>* pages : {&frame_, &table_}) {
        if (pages->data() == block) {
            *pages = {};
        }
    }
}

}  // namespace cairn::server::etcd
