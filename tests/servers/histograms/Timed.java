import jakarta.servlet.http.HttpServletResponse;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.http.ResponseEntity;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.RestController;

/** Spring Boot with Micrometer. */
@EnableAutoConfiguration
@RestController
public class Timed {
  @GetMapping("/status/{code}")
  ResponseEntity<Void> status(@PathVariable("code") int code) {
    return ResponseEntity.status(code).build();
  }

  @GetMapping("/slow")
  void slow() throws InterruptedException {
    Thread.sleep(2600);
  }

  @GetMapping("/throw")
  void fail() {
    throw new IllegalStateException();
  }

  @GetMapping("/broken")
  void broken(HttpServletResponse response) throws Exception {
    response.flushBuffer();
    fail();
  }

  @GetMapping("/stream")
  void stream(HttpServletResponse response) throws Exception {
    response.setContentType("text/event-stream");
    response.flushBuffer();
    slow();
  }

  @GetMapping("/large")
  byte[] large() {
    return new byte[16 << 20];
  }

  public static void main(String[] arguments) {
    SpringApplication.run(Timed.class, arguments);
  }
}
