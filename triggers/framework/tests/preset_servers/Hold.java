import java.io.File;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;

/** Holds each request until the file in the property "release" exists. */
@EnableAutoConfiguration
@RestController
public class Hold {
  @GetMapping("/hold")
  String hold() throws InterruptedException {
    while (!new File(System.getProperty("release")).exists()) Thread.sleep(50);
    return "done";
  }

  public static void main(String[] arguments) {
    SpringApplication.run(Hold.class, arguments);
  }
}
