#include "server/gateway/response_batch.h"

#include <utility>

#include <boost/asio/buffer.hpp>
#include <boost/asio/post.hpp>

namespace cairn::server {

void ResponseBatch::add(BatchedResponse& response) {
    queue_.push_back(response);
    schedule();
}

// The io_context then destroys the waiting coroutines with its other handlers.
void ResponseBatch::shutdown() {
    queue_.clear_and_dispose([](BatchedResponse* response) { response->done.notify(); });
}

void ResponseBatch::schedule() {
    if (!queue_.empty() && !std::exchange(is_scheduled_, true)) {
        net::post(executor_, [this] { send_some(); });
    }
}

void ResponseBatch::send_some() {
    is_scheduled_ = false;
    // A single send is faster without the ring.
    const bool uses_ring = !queue_.empty() && &queue_.front() != &queue_.back();
    AutoUnlinkList<BatchedResponse> batch;
    for (std::size_t count = 0; count < SendRing::sends_max && !queue_.empty(); ++count) {
        BatchedResponse& response = queue_.front();
        queue_.pop_front();
        batch.push_back(response);
        ClientSocket& socket = response.socket;
        const net::const_buffer bytes = net::buffer(response.rest);
        const bool is_in_ring =
            uses_ring && !socket.is_secure() && socket.plain().is_open() &&
            ring_.add(socket.plain().native_handle(), {&bytes, 1}, response.ring_bytes);
        if (!is_in_ring) {
            boost::system::error_code ignored;  // the session meets it again with the rest
            response.rest.remove_prefix(socket.write_some(bytes, ignored));
        }
    }
    ring_.submit();
    schedule();
    // By now the first clients have often sent their next request, which saves a read that finds
    // nothing.
    while (!batch.empty()) {
        BatchedResponse& response = batch.front();
        batch.pop_front();
        if (response.ring_bytes > 0) {
            response.rest.remove_prefix(response.socket.count_sent(response.ring_bytes));
        }
        response.done.resume();
    }
}

}  // namespace cairn::server
