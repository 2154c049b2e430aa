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
        const net::const_buffer bytes = net::buffer(response.rest);
        response.is_in_ring =
            uses_ring && response.socket.plain().is_open() &&
            response.socket.begin_ring_write(ring_, {&bytes, 1}, response.ring_bytes);
    }
    ring_.submit();
    for (BatchedResponse& response : batch) {
        std::size_t bytes =
            response.is_in_ring ? response.socket.end_ring_write(response.ring_bytes) : 0;
        if (bytes == 0) {
            boost::system::error_code ignored;  // the session meets it again with the rest
            bytes = response.socket.write_some(net::buffer(response.rest), ignored);
        }
        response.rest.remove_prefix(bytes);
    }
    schedule();
    // By now the first clients have often sent their next request, which saves a read that finds
    // nothing.
    while (!batch.empty()) {
        BatchedResponse& response = batch.front();
        batch.pop_front();
        response.done.resume();
    }
}

}  // namespace cairn::server
