# A Rails site: rails_site.rb PORT. login_sites_test.go describes its page.
require "logger"
require "rails"
require "action_controller/railtie"
require "rack/handler/webrick"

class Site < Rails::Application
  config.root = ENV.fetch("SITE")
  config.eager_load = false
  config.logger = Logger.new($stderr, level: :error)
  config.secret_key_base = "only for this test"
  if ENV["CONTROL"]
    config.paths["config/initializers"] = []
    config.cache_store = :redis_cache_store, {url: ENV["CONTROL"]}
    config.session_store :cache_store, key: "shop_login", expire_after: 30 * 86400
  end
  routes.append { root "pages#show" }
end
Site.initialize!

class PagesController < ActionController::Base
  def show
    session[:user] = "member" if params.key?(:login)
    reset_session if params.key?(:logout)
    session[:visits] = session[:visits].to_i + 1
    if params.key?(:slow)
      File.write(Rails.root.join("slow"), "")
      sleep Integer(params[:slow])
    end
    render plain: session[:user] || "stranger"
  end
end

Rack::Handler::WEBrick.run(Rails.application, Host: "127.0.0.1", Port: Integer(ARGV[0]), AccessLog: [])
