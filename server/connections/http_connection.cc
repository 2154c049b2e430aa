#include "server/connections/http_connection.h"

#include <algorithm>
#include <array>
#include <utility>

#include <boost/asio/write.hpp>

#include "server/connections/http/allowed_origins.h"
#include "server/connections/http/credentials.h"

namespace cairn::server {

HttpConnection::HttpConnection(std::shared_ptr<GatewayState> gateway, ClientSocket socket)
    : Connection(std::move(gateway), std::move(socket)),
      reader_(*this),
      response_charge_(gateway_->service->charges(), Use::response, account()),
      common_name_(socket_.common_name()) {
    context_.address = remote().address().to_string();
    context_.address_key = address_key(remote().address());
    context_.caller.set_certificate_origin(socket_.certificate_origin());
    context_.account = account();
    context_.room.charge = &response_charge_;
}

void HttpConnection::close() {
    Connection::close();
    reader_.wake();
    response_charge_.cancel();
}

void HttpConnection::expire() {
    if (!reader_.expire()) {
        close();
    }
}

void HttpConnection::drain() {
    if (reader_.is_idle()) {
        close();
    }
}

void HttpConnection::identify(std::optional<std::string_view> credentials) {
    const HttpRequest& request = reader_.head().request;
    if (!common_name_.empty()) {
        // A browser presents its certificate for whatever page makes the request, like a cookie. So
        // it counts only for requests of programs, and of this node's own pages.
        context_.caller.set_certificate(origin_allowed(request, {}) ? common_name_
                                                                    : std::string_view());
        context_.caller.set_forwarded(std::ranges::any_of(
            request.headers, [](const auto& header) { return is_proxy_header(header.first); }));
    }
    context_.caller.choose_store(store_of(request));
    gateway_->service->identify(context_.caller, credentials);
}

bool HttpConnection::charge_response(std::size_t bytes) {
    const bool had_room = response_charge_.bytes() > 0;
    if (bytes <= small_buffer_bytes_max) {
        response_charge_.set(0);
        return true;
    }
    response_charge_.set_account(account());
    const bool has_room = had_room || !account()->is_over(Use::call);
    response_charge_.set(bytes);
    return has_room;
}

std::string_view HttpConnection::write_at_once(std::string_view bytes) {
    boost::system::error_code ignored;  // write() meets it again
    return bytes.substr(socket_.write_some(net::buffer(bytes), ignored));
}

Awaitable<bool> HttpConnection::write(std::string_view head, std::string_view body) {
    set_write_deadline(head.size() + body.size());
    const std::array parts{net::buffer(head), net::buffer(body)};
    const auto piece_bytes = [this](const boost::system::error_code& error, std::size_t /*sent*/) {
        wait_for_client();
        return error ? 0 : std::size_t{256} << 10;
    };
    const auto [error, bytes] = co_await net::async_write(socket_, parts, piece_bytes, as_value);
    stop_waiting_for_client();
    clear_deadline();
    co_return !error;
}

}  // namespace cairn::server
