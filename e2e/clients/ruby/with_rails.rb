# What Rails reaches PostgreSQL by, with `libpq-uri`. ../README.md describes the arguments and the output.
require "active_record"

#: (String, String, Object) -> void
def report(kind, outcome, detail)
  $stdout.write(format("%s %.3f %s %s\n", kind, Time.now.to_f, outcome, detail.to_s.split.join(" ")))
end

#: (String, ActiveRecord::ConnectionAdapters::AbstractAdapter) -> Proc
def prepare_pause(kind, connection)
  case kind
  when "idle" then -> { sleep 2 }
  when "busy" then -> { connection.select_value("select pg_sleep(3600)::text") }
  when "listening"
    connection.execute("listen wake")
    -> { connection.raw_connection.wait_for_notify }
  else raise ArgumentError, "this driver has no client of the kind #{kind}"
  end
end

#: (String) -> void
def write_until_error(kind)
  has_written = false
  connection = ActiveRecord::Base.connection_pool.checkout
  pause = prepare_pause(kind, connection)
  loop do
    report(kind, "wrote", connection.select_value("select write()"))
    has_written = true
    pause.call
  end
rescue StandardError => e
  report(kind, "failed", e.message)
  connection&.throw_away!
  sleep 0.1 unless has_written
end

folder, *kinds = ARGV
$stdout.sync = true
ActiveRecord::Base.establish_connection(File.read(File.join(folder, "libpq-uri")))
if kinds.empty?
  puts ActiveRecord.version
  puts ActiveRecord::Base.connection.select_rows("select current_user, current_database()").first
else
  kinds.map { |kind| Thread.new { loop { write_until_error(kind) } } }.each(&:join)
end
