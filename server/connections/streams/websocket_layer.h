// What Beast's websocket::stream takes for its socket.
//
// Used on the gateway thread. Reads go to the client's socket, past a FrameGuard. Writes never
// wait: what the session writes goes into its StreamOutput, so that many messages leave in one
// system call and a broadcast isn't copied for each client. Beast itself writes only while it
// reads, to answer a ping or to close; the session decides when those frames are sent.
#pragma once

#include <array>
#include <cstddef>
#include <string>
#include <string_view>
#include <utility>

#include <boost/asio/append.hpp>
#include <boost/asio/compose.hpp>
#include <boost/beast/core/buffers_prefix.hpp>
#include <boost/beast/core/buffers_range.hpp>
#include <boost/beast/core/buffers_to_string.hpp>
#include <boost/beast/core/role.hpp>

#include "server/connections/client_socket.h"
#include "server/connections/streams/stream_output.h"

namespace cairn::server {

class WebSocketLayer {
 public:
    using executor_type = Executor;
    using error_code = boost::system::error_code;

    class Session {
     public:
        virtual ~Session() = default;
        // Returns how many of the bytes Beast gets.
        virtual std::size_t on_received(std::string_view bytes) = 0;
        // Beast has handled all that it got. False: it gets nothing more but the end of the
        // connection.
        virtual bool wants_input() = 0;
        // A whole pong or close frame from Beast.
        virtual void on_reply(std::string frame) = 0;
    };

    WebSocketLayer(Session& session, ClientSocket& socket, StreamOutput& output)
        : session_(session), socket_(socket), output_(output) {}

    Executor get_executor() { return socket_.get_executor(); }
    void close() { socket_.close(); }

    // Until the next call, written bytes that are part of this message are not copied.
    void lend(SharedMessage message) { lent_ = std::move(message); }

    template <class Buffers>
    std::size_t write_some(const Buffers& buffers) {
        std::size_t written = 0;
        for (const net::const_buffer buffer : boost::beast::buffers_range_ref(buffers)) {
            output_.add({static_cast<const char*>(buffer.data()), buffer.size()}, lent_);
            written += buffer.size();
        }
        return written;
    }
    template <class Buffers>
    std::size_t write_some(const Buffers& buffers, error_code& error) {
        error.clear();
        return write_some(buffers);
    }
    // Beast requires these of a socket that it writes to without waiting, but doesn't call them
    // for that: they have no definition.
    template <class Buffers>
    std::size_t read_some(const Buffers& buffers);
    template <class Buffers>
    std::size_t read_some(const Buffers& buffers, error_code& error);

    template <class Buffers, class Handler>
    void async_write_some(const Buffers& buffers, Handler&& handler) {
        session_.on_reply(boost::beast::buffers_to_string(buffers));
        net::post(get_executor(), net::append(std::forward<Handler>(handler), error_code(),
                                              net::buffer_size(buffers)));
    }

    template <class Buffers, class Handler>
    void async_read_some(const Buffers& buffers, Handler&& handler) {
        const net::mutable_buffer into = boost::beast::buffers_front(buffers);
        net::async_compose<Handler, void(error_code, std::size_t)>(Reading{*this, into}, handler,
                                                                   get_executor());
    }

    // After Beast's close frame: waits for the client to end the connection.
    template <class Handler>
    friend void async_teardown(boost::beast::role_type /*role*/, WebSocketLayer& layer,
                               Handler&& handler) {
        net::async_compose<Handler, void(error_code)>(Ignoring{layer}, handler,
                                                      layer.get_executor());
    }

 private:
    // For input that nobody looks at, of all connections.
    static net::mutable_buffer wastebasket() {
        static thread_local std::array<char, 16 * 1024> bytes;
        return net::buffer(bytes);
    }

    struct Reading {
        WebSocketLayer& layer;
        net::mutable_buffer into;
        bool is_wanted = false;  // the read in progress

        void operator()(auto& self, const error_code& error = {}, std::size_t bytes = 0) {
            if (is_wanted && !error) {
                bytes = layer.session_.on_received({static_cast<const char*>(into.data()), bytes});
            }
            if (error || (is_wanted && bytes > 0)) {
                self.complete(error, error ? 0 : bytes);
                return;
            }
            is_wanted = layer.session_.wants_input();
            layer.socket_.async_read_some(is_wanted ? into : wastebasket(), std::move(self));
        }
    };

    struct Ignoring {
        WebSocketLayer& layer;

        void operator()(auto& self, const error_code& error = {}, std::size_t /*bytes*/ = 0) {
            if (error) {
                self.complete(error);
            } else {
                layer.socket_.async_read_some(wastebasket(), std::move(self));
            }
        }
    };

    Session& session_;
    ClientSocket& socket_;
    StreamOutput& output_;
    SharedMessage lent_;
};

inline void beast_close_socket(WebSocketLayer& layer) {
    layer.close();
}

}  // namespace cairn::server
